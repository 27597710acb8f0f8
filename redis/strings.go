package redis

import (
	"math"
	"strconv"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

func (v *check) getString(ks Keyspace, key string) (string, bool) {
	return v.get(ks, key, rediskey.String, "")
}

// store replaces a key of any type by a string that expires at the given time, or never.
func store(ks Keyspace, key, value string, atMs int64) {
	if expired(ks, atMs) {
		ks.Delete(key)
		return
	}
	if t := ks.Type(key); t != rediskey.String && t != rediskey.None {
		ks.Delete(key)
	}
	ks.Put(key, rediskey.String, "", value)
	ks.SetExpiry(key, atMs)
}

// setString is store with the events of SET.
func setString(ks Keyspace, key, value string, atMs int64) {
	store(ks, key, value, atMs)
	if notify(ks, stringEvents, "set", key); atMs != 0 {
		notify(ks, genericEvents, "expire", key)
	}
	if expired(ks, atMs) {
		notify(ks, ExpiryEvents, "expired", key)
	}
}

func expired(ks Keyspace, atMs int64) bool { return atMs != 0 && atMs <= ks.NowMs() }

func get(ks Keyspace, args []string) Reply {
	var v check
	value, found := v.getString(ks, args[1])
	return v.or(bulkOrNull(value, found))
}

// setOptions are the options of SET and GETEX.
type setOptions struct {
	nx, xx, get bool
	expiry      string // ex, px, exat, pxat, keepttl, persist, or empty
	amount      string // of the first four
}

func (v *check) setOptions(words []string, isSet bool) (o setOptions) {
	choose := func(expiry string) {
		v.require(o.expiry == "" || o.expiry == expiry, errSyntax)
		o.expiry = expiry
	}
	for i := 0; i < len(words); i++ {
		word := words[i]
		switch unit := timeKeyword(word); {
		case isSet && is(word, "nx") && !o.xx:
			o.nx = true
		case isSet && is(word, "xx") && !o.nx:
			o.xx = true
		case isSet && is(word, "get"):
			o.get = true
		case isSet && is(word, "keepttl"):
			choose("keepttl")
		case !isSet && is(word, "persist"):
			choose("persist")
		case unit != "" && i+1 < len(words):
			choose(unit)
			i++
			o.amount = words[i]
		default:
			v.fail(errSyntax)
		}
	}
	return o
}

func timeKeyword(word string) string {
	for _, keyword := range [...]string{"ex", "px", "exat", "pxat"} {
		if is(word, keyword) {
			return keyword
		}
	}
	return ""
}

// deadline returns the expiry that the options give, or 0.
func (v *check) deadline(ks Keyspace, o setOptions, command string) int64 {
	if timeKeyword(o.expiry) == "" {
		return 0
	}
	amount := v.integer(o.amount)
	atMs, ok := expiryTime(ks, o.expiry, amount)
	if !ok || amount <= 0 {
		v.fail(invalidExpiry(command))
	}
	return atMs
}

func set(ks Keyspace, args []string) Reply {
	var v check
	key, o := args[1], v.setOptions(args[3:], true)
	atMs := v.deadline(ks, o, "set")
	done, refused := OK(), Reply{}
	if o.get {
		done = bulkOrNull(v.getString(ks, key))
		refused = done
	}
	if v.Failed() || o.nx && ks.Type(key) != rediskey.None || o.xx && ks.Type(key) == rediskey.None {
		return v.or(refused)
	}
	if o.nx {
		ks.Claim(key, rediskey.String, "", "")
	}
	switch {
	case o.expiry != "keepttl":
		setString(ks, key, args[2], atMs)
		return done
	case ks.Type(key) == rediskey.String:
		ks.Put(key, rediskey.String, "", args[2])
	default:
		store(ks, key, args[2], ks.ExpiresAt(key))
	}
	notify(ks, stringEvents, "set", key)
	return done
}

func setWithExpiry(command, unit string) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		if atMs := v.deadline(ks, setOptions{expiry: unit, amount: args[2]}, command); !v.Failed() {
			setString(ks, args[1], args[3], atMs)
		}
		return v.or(OK())
	}
}

func getset(ks Keyspace, args []string) Reply {
	old := get(ks, args)
	if !old.Failed() {
		setString(ks, args[1], args[2], 0)
	}
	return old
}

func getdel(ks Keyspace, args []string) Reply {
	old := get(ks, args)
	if old.Kind == KindBulk {
		deleteKey(ks, args[1])
	}
	return old
}

func getex(ks Keyspace, args []string) Reply {
	var v check
	key, o := args[1], v.setOptions(args[2:], false)
	value, found := v.getString(ks, key)
	if !found {
		return v.or(Reply{})
	}
	switch atMs := v.deadline(ks, o, "getex"); {
	case v.Failed():
		return v.Reply
	case expired(ks, atMs):
		deleteKey(ks, key)
	case o.expiry != "":
		changeExpiry(ks, key, atMs)
	}
	return Bulk(value)
}

func mget(ks Keyspace, args []string) Reply {
	return lookUpAll(args[1:], func(key string) Reply {
		if ks.Type(key) != rediskey.String {
			return Reply{}
		}
		return bulkOrNull(ks.Get(key, rediskey.String, ""))
	})
}

// lookUpAll returns an array with one reply for each name.
func lookUpAll(names []string, find func(name string) Reply) Reply {
	items, bytes := make([]Reply, len(names)), 0
	for i, name := range names {
		items[i] = find(name)
		if bytes += len(items[i].Text); bytes > maxRepeatedBytes {
			return Error(errReplyTooLarge)
		}
	}
	return Array(items...)
}

func mset(ks Keyspace, args []string) Reply {
	if len(args)%2 == 0 {
		return wrongArity("mset")
	}
	for i := 1; i < len(args); i += 2 {
		setString(ks, args[i], args[i+1], 0)
	}
	return OK()
}

// msetnx is also SETNX.
func msetnx(ks Keyspace, args []string) Reply {
	if len(args)%2 == 0 {
		return wrongArity("msetnx")
	}
	for i := 1; i < len(args); i += 2 {
		if ks.Type(args[i]) != rediskey.None {
			return Integer(0)
		}
	}
	for i := 1; i < len(args); i += 2 {
		ks.Claim(args[i], rediskey.String, "", "")
	}
	mset(ks, args)
	return Integer(1)
}

// incrementBy returns INCR and INCRBY for the sign 1, and DECR and DECRBY for -1.
func incrementBy(sign int64) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		old, by := int64(0), int64(1)
		if len(args) > 2 {
			by = v.integer(args[2])
			v.require(sign > 0 || by != math.MinInt64, "ERR decrement would overflow")
		}
		if text, found := v.getString(ks, args[1]); found {
			old = v.integer(text)
		}
		return v.increment(ks, "incrby", args[1], rediskey.String, "", old, sign*by)
	}
}

func (v *check) increment(ks Keyspace, event, key string, t rediskey.Type, member string, old, by int64) Reply {
	sum, ok := addIntegers(old, by)
	if v.require(ok, errOverflow); v.Failed() {
		return v.Reply
	}
	ks.Increment(key, t, member, strconv.FormatInt(sum, 10))
	notify(ks, classOf(t), event, key)
	return Integer(sum)
}

func incrbyfloat(ks Keyspace, args []string) Reply {
	var v check
	old, found := v.getString(ks, args[1])
	if !found {
		old = "0"
	}
	sum := v.addLongDoubles(v.longDouble(old, errNotFloat), v.longDouble(args[2], errNotFloat))
	if !v.Failed() {
		ks.Increment(args[1], rediskey.String, "", sum)
		notify(ks, stringEvents, "incrbyfloat", args[1])
	}
	return v.or(Bulk(sum))
}

func appendString(ks Keyspace, args []string) Reply {
	var v check
	old, _ := v.getString(ks, args[1])
	if v.fits(ks, int64(len(old)), len(args[2])); v.Failed() {
		return v.Reply
	}
	ks.Put(args[1], rediskey.String, "", old+args[2])
	notify(ks, stringEvents, "append", args[1])
	return Integer(int64(len(old) + len(args[2])))
}

func strlen(ks Keyspace, args []string) Reply {
	var v check
	value, _ := v.getString(ks, args[1])
	return v.or(Integer(int64(len(value))))
}

// stringSpan is like indexSpan, but an end before the string means its first unit, as it does in Redis 7.0.
func stringSpan(start, end, size int64) span {
	if end < 0 {
		end = max(0, end+size)
	}
	return indexSpan(start, end, size)
}

func getrange(ks Keyspace, args []string) Reply {
	var v check
	start, end := v.integer(args[2]), v.integer(args[3])
	value, _ := v.getString(ks, args[1])
	if v.Failed() || start < 0 && start > end {
		return v.or(Bulk(""))
	}
	s := stringSpan(start, end, int64(len(value)))
	return Bulk(value[s.from:s.to])
}

func setrange(ks Keyspace, args []string) Reply {
	var v check
	offset, patch := v.integer(args[2]), args[3]
	v.require(offset >= 0, "ERR offset is out of range")
	old, _ := v.getString(ks, args[1])
	if patch == "" {
		return v.or(Integer(int64(len(old))))
	}
	if v.fits(ks, offset, len(patch)); v.Failed() {
		return v.Reply
	}
	value := padded(old, int(offset)+len(patch))
	copy(value[offset:], patch)
	ks.Put(args[1], rediskey.String, "", string(value))
	notify(ks, stringEvents, "setrange", args[1])
	return Integer(int64(len(value)))
}

// padded returns a copy with zero bytes at the end, so that it has at least the given size.
func padded(text string, size int) []byte {
	bytes := make([]byte, max(len(text), size))
	copy(bytes, text)
	return bytes
}
