package redis

import (
	"math"
	"strings"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

func invalidExpiry(command string) string {
	return "ERR invalid expire time in '" + command + "' command"
}

// expiryTime converts an amount to Unix milliseconds. The unit is named as in SET: ex, px, exat or pxat.
func expiryTime(ks Keyspace, unit string, amount int64) (atMs int64, ok bool) {
	if unit == "ex" || unit == "exat" {
		if amount > math.MaxInt64/1000 || amount < math.MinInt64/1000 {
			return 0, false
		}
		amount *= 1000
	}
	if unit == "ex" || unit == "px" {
		return addIntegers(amount, ks.NowMs())
	}
	return amount, true
}

// changeExpiry is Keyspace.SetExpiry with its event.
func changeExpiry(ks Keyspace, key string, atMs int64) {
	if atMs != 0 {
		notify(ks, genericEvents, "expire", key)
	} else if logsEvents(ks) && ks.ExpiresAt(key) != 0 {
		notify(ks, genericEvents, "persist", key)
	}
	ks.SetExpiry(key, atMs)
}

func expire(command, unit string) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		var nx, xx, gt, lt bool
		for _, word := range args[3:] {
			switch {
			case is(word, "nx"):
				nx = true
			case is(word, "xx"):
				xx = true
			case is(word, "gt"):
				gt = true
			case is(word, "lt"):
				lt = true
			default:
				return Error("ERR Unsupported option " + printable(strings.TrimRight(word, "\r\n"), len(word)))
			}
		}
		v.require(!nx || !xx && !gt && !lt, "ERR NX and XX, GT or LT options at the same time are not compatible")
		v.require(!gt || !lt, "ERR GT and LT options at the same time are not compatible")
		atMs, ok := expiryTime(ks, unit, v.integer(args[2]))
		if !ok {
			v.fail(invalidExpiry(command))
		}
		key := args[1]
		if v.Failed() || ks.Type(key) == rediskey.None {
			return v.or(Integer(0))
		}
		switch old := ks.ExpiresAt(key); {
		case nx && old != 0, xx && old == 0, gt && (old == 0 || atMs <= old), lt && old != 0 && atMs >= old:
			return Integer(0)
		case atMs <= ks.NowMs():
			deleteKey(ks, key)
		default:
			changeExpiry(ks, key, atMs)
		}
		return Integer(1)
	}
}

// readExpiry returns TTL and its kin, which give the expiry in a unit of expiryTime.
func readExpiry(unit string) runner {
	return func(ks Keyspace, args []string) Reply {
		if ks.Type(args[1]) == rediskey.None {
			return Integer(-2)
		}
		ms := ks.ExpiresAt(args[1])
		if ms == 0 {
			return Integer(-1)
		}
		if unit == "ex" || unit == "px" {
			ms = max(0, ms-ks.NowMs())
		}
		if unit == "ex" || unit == "exat" {
			return Integer(ms/1000 + ms%1000/500)
		}
		return Integer(ms)
	}
}

func persist(ks Keyspace, args []string) Reply {
	expires := ks.Type(args[1]) != rediskey.None && ks.ExpiresAt(args[1]) != 0
	if expires {
		changeExpiry(ks, args[1], 0)
	}
	return oneIf(expires)
}
