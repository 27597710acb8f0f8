package vectors

import (
	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/store/kv"
)

type Index struct {
	Definition *search.VectorIndex
	Prefix     []byte
	Cache      blockcache.Space
}
type Change struct {
	Key    string
	Vector []float64
	Fresh  bool
}
type Writer interface {
	Set(key, value []byte)
	Delete(key []byte)
}

func (x Index) Merge(r kv.Reader, changes []Change, w Writer) error { panic("skeleton") }
func (x Index) RoundSize() int                                      { return 4096 }
func (x Index) Purge(r kv.Reader, w Writer) (more bool, err error)  { panic("skeleton") }

type Request struct {
	Vector        []float64
	Limit, Probes int
	Accept        func(key []byte) bool
	Exact         func(key string) (score float64, found bool, err error)
	Interrupt     func() error
}

func (x Index) Nearest(r kv.Reader, q Request) ([]search.Hit, error) { panic("skeleton") }
func (x Index) Keys(r kv.Reader, visit func(key string)) error       { panic("skeleton") }
