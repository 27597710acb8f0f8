package flow

import "sort"

// shortcuts are skip pointers that speed up a join of two streams after an outage. While a publishing location is unreachable, the
// watermark stalls and rows from the others pile up in the joinBuffer, which has one linked list per side and join key, latest
// expiry first. When the delayed rows arrive, each would have to scan all those newer rows with its key to reach its matches.
// Shortcuts are not stored, and losing them only costs time.
type shortcuts struct {
	byScope [2]map[string][]shortcut // for each side, by encoded join key (scope), in list order
	count   int
	expiry  int64 // the watermark at which all their rows have expired
}

type shortcut struct {
	link           // points to a row by its number (0 for none) and expiry
	earliest int64 // a lower bound of the event times from the head of the list to this row
}

const (
	rowsPerShortcut = 16
	maxShortcuts    = 1 << 16
)

func (s *shortcuts) set(side int, scope []byte, list []shortcut) {
	if s.count += len(list) - len(s.byScope[side][string(scope)]); len(list) == 0 {
		delete(s.byScope[side], string(scope))
		return
	}
	if s.byScope[side] == nil {
		s.byScope[side] = map[string][]shortcut{}
	}
	s.byScope[side][string(scope)], s.expiry = list, max(s.expiry, list[0].expiry)
}

// adjustForInsert lowers shortcut.earliest in the shortcuts that skip over the new row x.
func (s *shortcuts) adjustForInsert(x *bufferedRow) {
	list := s.byScope[x.side][string(x.scope)]
	first := sort.Search(len(list), func(i int) bool { return list[i].expiry <= x.expiry })
	for i := first; i < len(list) && list[i].earliest > x.Time; i++ {
		list[i].earliest = x.Time
	}
}

// seek skips the leading rows of the current join key's list whose event times are later than cutoff. It returns a link to the
// last of them, or else head. cutoff is at least the watermark, so the skipped rows have not expired.
func (o *joinBuffer) seek(side int, head link, cutoff int64) link {
	if o.isCountBased(side) || head.number == 0 || head.expiry <= o.expiryOf(side, cutoff) {
		return head
	}
	list, last := o.shortcuts.byScope[side][string(o.scope)], shortcut{head, never}
	if list = list[:sort.Search(len(list), func(i int) bool { return list[i].earliest <= cutoff })]; len(list) > 0 {
		last = list[len(list)-1]
	}
	passed := 0
	for x, found := o.followLink(side, last.link); found && x.Time > cutoff; x, found = o.followLink(side, x.next) {
		last = shortcut{x.link, min(last.earliest, x.Time)}
		if passed++; passed%rowsPerShortcut == 0 && o.shortcuts.count < maxShortcuts {
			list = append(list, last)
		}
	}
	o.shortcuts.set(side, o.scope, list)
	return last.link
}
