package subscription

import "slices"

// minCompaction is the number of places that a compaction has to free, so that its cost is shared among many messages.
const minCompaction = 64

// compact drops the done messages of a window whose first message has the number first, unless they are few. It renumbers the kept messages in
// fresh and in the lists, and removes the others from the lists.
func compact(items []item, first uint64, fresh *uint64, lists ...*[]uint64) []item {
	count, lastDone := 0, 0
	for i := range items {
		if items[i].state == done {
			count, lastDone = count+1, i
		}
	}
	if count <= minCompaction {
		return items
	}
	// Position takes Upto from the last done message, so that one stays.
	keeps := func(i int) bool { return items[i].state != done || i == lastDone }
	kept := make([]item, 0, len(items)-count+1)
	numbers := make([]uint64, len(items)+1) // for each old index, the new number of the first kept message from there on
	for i := range items {
		if numbers[i] = first + uint64(len(kept)); keeps(i) {
			kept = append(kept, items[i])
		}
	}
	numbers[len(items)] = first + uint64(len(kept))
	for _, list := range lists {
		*list = slices.DeleteFunc(*list, func(number uint64) bool { return number < first || !keeps(int(number-first)) })
		for i, number := range *list {
			(*list)[i] = numbers[number-first]
		}
	}
	*fresh = numbers[*fresh-first]
	return kept
}
