package fabric

import (
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// maxReusedItems keeps the lists of one large entry from staying in memory.
const maxReusedItems = 64

// mergeBuffers is the memory that Core.Apply reuses from one remote entry to the next. The changelog and the index of Redis keys keep
// their parts of a commit, so those are not reused.
type mergeBuffers struct {
	decoder codec.LazyDecoder
	entry   merging
	insert  writing // of a document that is stored without a merge
}

// reset releases all that belongs to the last entry.
func (b *mergeBuffers) reset() {
	b.decoder.Reset()
	m := &b.entry
	*m = merging{replaced: emptied(m.replaced), out: sequencer.Prepared{Puts: emptied(m.out.Puts), Counts: emptied(m.out.Counts)}}
	b.insert = writing{}
}

func emptied[T any](list []T) []T {
	if cap(list) > maxReusedItems {
		return nil
	}
	clear(list)
	return list[:0]
}
