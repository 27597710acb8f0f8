package blockcache

import "testing"

func TestLeastRecentlyUsedBlocksAreEvicted(t *testing.T) {
	t.Parallel()
	c := New(10_000)
	s := c.NewSpace()
	for i := range uint32(100) {
		s.Put(Key{Number: i}, i, 1000)
		s.Get(Key{})
	}
	s.Put(Key{Kind: 1}, "too large", 10_000)
	if c.Bytes() > 10_000 || s.Get(Key{}) == nil || s.Get(Key{Number: 99}) == nil || s.Get(Key{Number: 1}) != nil {
		t.Errorf("the cache has %d bytes, or the wrong blocks", c.Bytes())
	}
	if s.Index(1).Get(Key{}) != nil || c.NewSpace().Get(Key{}) != nil {
		t.Error("spaces share a block")
	}
}

func TestShortcutsFollowReplacementAndEviction(t *testing.T) {
	t.Parallel()
	s := New(2000).NewSpace()
	var a, b Ref
	for _, block := range []string{"old", "new"} {
		if s.Put(Key{}, block, 1000); s.GetVia(&a, Key{}) != block || s.GetVia(&b, Key{}) != block {
			t.Errorf("a shortcut misses the %s block", block)
		}
	}
	if s.Put(Key{Number: 1}, "other", 1000); s.GetVia(&a, Key{}) != nil || s.GetVia(&b, Key{}) != nil {
		t.Error("a shortcut keeps an evicted block")
	}
}

func TestLowerLimitEvictsAtOnce(t *testing.T) {
	t.Parallel()
	c := New(10_000)
	s := c.NewSpace()
	for i := range uint32(8) {
		s.Put(Key{Number: i}, i, 1000)
	}
	s.Get(Key{})
	if c.SetLimit(3000); c.Bytes() > 3000 || s.Get(Key{}) == nil {
		t.Errorf("the cache has %d bytes, or has lost the block in use", c.Bytes())
	}
	if s.Put(Key{Kind: 1}, "large", 5000); s.Get(Key{Kind: 1}) == nil || s.Get(Key{}) != nil {
		t.Error("a block within the first limit does not replace all others")
	}
}
