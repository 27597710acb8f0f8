package lua

import (
	"encoding/binary"
	"errors"

	"github.com/selvedge-db/selvedge/redis"
)

// maxReplyDepth bounds the nesting of a reply.
const maxReplyDepth = 30

var errMalformed = errors.New("malformed message between a script and its location")

// appendReply appends the kind, the integer, the length of the text and the number of items as varints, then the text and the items.
// Only a process and its child read this form, so it has no version.
func appendReply(b []byte, r redis.Reply) []byte {
	for _, n := range [...]int64{int64(r.Kind), r.Int, int64(len(r.Text)), int64(len(r.Items))} {
		b = binary.AppendVarint(b, n)
	}
	b = append(b, r.Text...)
	for _, item := range r.Items {
		b = appendReply(b, item)
	}
	return b
}

func decodeReply(b []byte) (redis.Reply, error) {
	r, rest, ok := cutReply(b, 0)
	if !ok || len(rest) > 0 {
		return redis.Reply{}, errMalformed
	}
	return r, nil
}

func cutReply(b []byte, depth int) (r redis.Reply, rest []byte, ok bool) {
	var head [4]int64
	for i := range head {
		n, size := binary.Varint(b)
		if size <= 0 {
			return r, nil, false
		}
		head[i], b = n, b[size:]
	}
	kind, length, count := uint64(head[0]), uint64(head[2]), uint64(head[3])
	if kind == uint64(redis.KindPush) || kind > uint64(redis.KindKeyed) || length > uint64(len(b)) || depth > maxReplyDepth {
		return r, nil, false
	}
	r, b = redis.Reply{Kind: redis.Kind(kind), Int: head[1], Text: string(b[:length])}, b[length:]
	for range count {
		var item redis.Reply
		if item, b, ok = cutReply(b, depth+1); !ok {
			return r, nil, false
		}
		r.Items = append(r.Items, item)
	}
	return r, b, true
}

func bulks(texts []string) redis.Reply {
	items := make([]redis.Reply, len(texts))
	for i, text := range texts {
		items[i] = redis.Bulk(text)
	}
	return redis.Array(items...)
}
