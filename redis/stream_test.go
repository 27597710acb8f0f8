package redis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// longStream has the entries 1-0 to count-0, all pending for the consumer c of the group g.
func longStream(count int) *memory {
	m := newMemory()
	m.do("xgroup create x g 0 mkstream")
	for i := range count {
		m.do(fmt.Sprint("xadd x ", i+1, " n ", i))
	}
	m.do("xreadgroup group g c streams x >")
	return m
}

func (m *memory) expect(t *testing.T, line, want string) {
	t.Helper()
	if got := RESTResult([]string{line}, m.do(line)).String(); got != want {
		t.Errorf("%s gave %.200s, want %s", line, got, want)
	}
}

func TestStreamCommandsReadFewMembers(t *testing.T) {
	t.Parallel()
	m := longStream(500)
	for _, line := range []string{
		"xadd x maxlen 500 * n v", "xlen x", "xrange x 300 + count 2", "xrevrange x 300 - count 2", "xread count 2 streams x 300", "xdel x 250",
		"xack x g 300", "xpending x g", "xpending x g 200 + 2 c", "xreadgroup group g d streams x >", "xreadgroup group g c count 2 streams x 400",
		"xclaim x g d 0 310", "xautoclaim x g d 0 320 count 1", "xinfo stream x", "xinfo groups x", "xinfo consumers x g", "xtrim x minid 4",
	} {
		m.reads = 0
		if r := m.do(line); r.Failed() || m.reads > 25 {
			t.Errorf("%s read %d members and gave %.80v", line, m.reads, r)
		}
	}
}

func TestApproximateTrimKeepsAtLeastItsThreshold(t *testing.T) {
	t.Parallel()
	m := longStream(350)
	m.expect(t, "xtrim x maxlen ~ 251", "0")
	m.expect(t, "xtrim x maxlen ~ 200", "100")
	m.expect(t, "xtrim x minid ~ 340 limit 30", "30")
	m.expect(t, "xrange x - + count 1", `[["131-0",["n","130"]]]`)
	m.expect(t, "xtrim x maxlen ~ 0", "220")
}

func TestLargeRemovalKeepsTheRestOfAStream(t *testing.T) {
	t.Parallel()
	m := longStream(minRewrittenRemovals + 2)
	m.do("xgroup create x h 1000")
	m.do("xreadgroup group h c count 1 streams x >")
	m.do("pexpire x 5000")
	m.expect(t, "xgroup destroy x g", "1")
	m.expect(t, "xtrim x maxlen 2", "1000")
	m.expect(t, "xreadgroup group h c streams x x 0 >", `[["x",[["1001-0",["n","1000"]]]],["x",[["1002-0",["n","1001"]]]]]`)
	m.expect(t, "pttl x", "5000")
	m.expect(t, "xgroup create x g 0", `"OK"`)
	m.expect(t, "xpending x g", "[0,null,null,null]")
}

func TestStreamsKeepTheirFormat(t *testing.T) {
	t.Parallel()
	const id = "00000000000000000001-00000000000000000000"
	sample := []entry{
		{"entry/" + id, "1:n1:0"}, {"group/g", "3:1-01:1"}, {"owned/1:g/1:c/" + id, ""}, {"pending/1:g/" + id, "1:c7:10000001:1"},
		{"reader/1:g/c", "7:1000000"}, {"stream", "3:1-03:0-01:1"},
	}
	if got := longStream(1).keys["x"].entries; !slices.Equal(got, sample) {
		t.Errorf("a stream is stored as %q", got)
	}
}

func TestEntriesWithoutTheirHeaderAreNotOverwritten(t *testing.T) {
	t.Parallel()
	m := longStream(2)
	m.Put("x", rediskey.Stream, headerName, packWords("1-0", "0-0", "1"))
	m.expect(t, "xadd x 2-* n v", `"2-1"`)
}

// FuzzStreamMember checks that no imported member causes a panic.
func FuzzStreamMember(f *testing.F) {
	for _, name := range []string{"entry/", "entry/x", "group/g", "owned/1:g/1:c/", "pending/1:g/9", "reader/1:g/", "stream"} {
		f.Add(name, "-1:9:x")
	}
	f.Fuzz(func(t *testing.T, name, value string) {
		m := longStream(2)
		m.Put("x", rediskey.Stream, name, value)
		for line := range strings.SplitSeq("xinfo stream x full;xpending x g;xreadgroup group g c streams x x 0 >;xautoclaim x g d 0 -;xgroup destroy x g", ";") {
			if r := m.do(line); r.Failed() {
				t.Errorf("%s gave %s", line, r.Text)
			}
		}
	})
}
