package resp

import (
	"strconv"

	"github.com/selvedge-db/selvedge/redis"
)

// Version is 2 or 3.
type Version int

// Append encodes a reply.
func (v Version) Append(dst []byte, r redis.Reply) []byte {
	switch r.Kind {
	case redis.KindStatus:
		return appendLine(dst, '+', r.Text)
	case redis.KindError:
		return appendLine(dst, '-', r.Text)
	case redis.KindInteger:
		return appendNumber(dst, ':', r.Int)
	case redis.KindBulk:
		return appendBlob(dst, '$', r.Text)
	case redis.KindArray:
		return v.appendItems(dst, '*', len(r.Items), r.Items)
	}
	if v == 2 {
		return v.appendAs2(dst, r)
	}
	return v.appendAs3(dst, r)
}

func (v Version) appendAs2(dst []byte, r redis.Reply) []byte {
	switch r.Kind {
	case redis.KindNull:
		return append(dst, "$-1\r\n"...)
	case redis.KindNullArray:
		return append(dst, "*-1\r\n"...)
	case redis.KindBoolean:
		return appendNumber(dst, ':', r.Int)
	case redis.KindDouble, redis.KindVerbatim:
		return appendBlob(dst, '$', r.Text)
	case redis.KindKeyed:
		return v.Append(dst, r.Pairs())
	}
	return v.appendItems(dst, '*', len(r.Items), r.Items)
}

func (v Version) appendAs3(dst []byte, r redis.Reply) []byte {
	switch r.Kind {
	case redis.KindBoolean:
		if r.Int == 0 {
			return append(dst, "#f\r\n"...)
		}
		return append(dst, "#t\r\n"...)
	case redis.KindDouble:
		return appendLine(dst, ',', r.Text)
	case redis.KindVerbatim:
		return appendBlob(dst, '=', "txt:"+r.Text)
	case redis.KindSet:
		return v.appendItems(dst, '~', len(r.Items), r.Items)
	case redis.KindPush:
		return v.appendItems(dst, '>', len(r.Items), r.Items)
	case redis.KindMap, redis.KindKeyed:
		return v.appendItems(dst, '%', len(r.Items)/2, r.Items)
	case redis.KindPairs:
		dst = appendNumber(dst, '*', int64(len(r.Items)/2))
		for i := 0; i+1 < len(r.Items); i += 2 {
			dst = v.appendItems(dst, '*', 2, r.Items[i:i+2])
		}
		return dst
	}
	return append(dst, "_\r\n"...)
}

func (v Version) appendItems(dst []byte, kind byte, count int, items []redis.Reply) []byte {
	dst = appendNumber(dst, kind, int64(count))
	for _, item := range items {
		dst = v.Append(dst, item)
	}
	return dst
}

func appendNumber(dst []byte, kind byte, n int64) []byte {
	return append(strconv.AppendInt(append(dst, kind), n, 10), '\r', '\n')
}

func appendBlob(dst []byte, kind byte, text string) []byte {
	return append(append(appendNumber(dst, kind, int64(len(text))), text...), '\r', '\n')
}

// appendLine replaces line breaks. An error can quote the client's input, which must not pass for the next reply.
func appendLine(dst []byte, kind byte, text string) []byte {
	dst = append(dst, kind)
	for i := range len(text) {
		c := text[i]
		if c == '\r' || c == '\n' {
			c = ' '
		}
		dst = append(dst, c)
	}
	return append(dst, '\r', '\n')
}

// AppendCommand encodes a command as a client sends it.
func AppendCommand(dst []byte, args ...string) []byte {
	dst = appendNumber(dst, '*', int64(len(args)))
	for _, arg := range args {
		dst = appendBlob(dst, '$', arg)
	}
	return dst
}
