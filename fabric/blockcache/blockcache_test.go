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
