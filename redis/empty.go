package redis

import (
	"errors"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

var errEmptyWrite = errors.New("a Redis command wrote to a database that does not exist")

// Empty returns a database without keys, for reads of one that does not exist yet. A write sets its Err.
func Empty(nowMs int64) Keyspace { return &empty{nowMs: nowMs} }

type empty struct {
	nowMs int64
	err   error
}

func (e *empty) Err() error                                                 { return e.err }
func (e *empty) NowMs() int64                                               { return e.nowMs }
func (e *empty) Put(string, rediskey.Type, string, string)                  { e.err = errEmptyWrite }
func (e *empty) PutScore(string, string, string, rediskey.Condition)        { e.err = errEmptyWrite }
func (e *empty) Increment(string, rediskey.Type, string, string)            { e.err = errEmptyWrite }
func (e *empty) Insert(string, int64, string)                               { e.err = errEmptyWrite }
func (*empty) Random() uint64                                               { return 0 }
func (*empty) MaxValueBytes() int                                           { return 0 }
func (*empty) Type(string) rediskey.Type                                    { return rediskey.None }
func (*empty) Delete(string) bool                                           { return false }
func (*empty) ExpiresAt(string) int64                                       { return 0 }
func (*empty) SetExpiry(string, int64)                                      {}
func (*empty) Get(string, rediskey.Type, string) (string, bool)             { return "", false }
func (*empty) Remove(string, rediskey.Type, string) bool                    { return false }
func (*empty) Claim(string, rediskey.Type, string, string)                  {}
func (*empty) Size(string) int64                                            { return 0 }
func (*empty) Range(string, int64, bool, func(string, string) bool)         {}
func (*empty) Rank(string, float64, string) int64                           { return 0 }
func (*empty) ScanMembers(string, uint64, int, func(string, string)) uint64 { return 0 }
func (*empty) ScanKeys(uint64, int, func(string, rediskey.Type)) uint64     { return 0 }
func (*empty) KeyCount() int64                                              { return 0 }
func (*empty) Flush()                                                       {}
