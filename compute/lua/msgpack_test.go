package lua

import (
	"strings"
	"testing"
)

// FuzzMessagePack requires that any input gives values or one of the decoder's errors, and that packing keeps the values.
func FuzzMessagePack(f *testing.F) {
	f.Add("\x82\xa1a\x93\x01\xc0\xcb\x3f\xb9\x99\x99\x99\x99\x99\x9a\xd1\xff\x00\xde\x00\x01\xc3\xd9\x01b")
	f.Add("\xdd\xff\xff\xff\xff\xdf\xff\xff\xff\xff\xdb\xff\xff\xff\xff")
	f.Add("\x81\xca\x7f\xc0\x00\x00\x01")
	f.Add(strings.Repeat("\x91", maxUnpackDepth+1) + "\x01")
	const source = `local function same(a, b, depth)
			if type(a) ~= 'table' then return a == b or a ~= a and b ~= b end
			if depth == 16 then return b == nil end
			for k, v in pairs(a) do if type(k) ~= 'table' and not same(v, b[k], depth + 1) then return false end end
			return true
		end
		local ok, v = pcall(cmsgpack.unpack, ARGV[1])
		if not ok then return v end
		local again, w = pcall(cmsgpack.unpack, cmsgpack.pack(v))
		return (not again and w) or (same(v, w, 0) and 'kept' or 'changed')`
	s := inProcess()
	f.Fuzz(func(t *testing.T, input string) {
		switch got := do(t, s, "kim/db", "eval", source, "0", input[:min(len(input), 1<<13)]); got.Text {
		case "kept", "Missing bytes in input.", "Bad data format in input.", "table index is nil", "table index is NaN",
			"the input of cmsgpack is nested more than 4000 levels deep":
		default:
			t.Fatal(got.Text)
		}
	})
}
