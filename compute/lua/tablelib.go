package lua

import "github.com/selvedge-db/selvedge/compute/lua/interp"

// openTables creates the library table.
func (s *state) openTables() {
	s.library("table", functions{
		"concat": tableConcat,
		"insert": tableInsert,
		"remove": tableRemove,
		"sort":   tableSort,
		"getn":   func(l *interp.Machine) int { return l.Push(float64(l.CheckTable(1).Len())) },
		"maxn": func(l *interp.Machine) int {
			highest := 0.0
			for key := range l.CheckTable(1).All() {
				n, _ := key.(float64)
				highest = max(highest, n)
			}
			return l.Push(highest)
		},
	})
}

func tableConcat(l *interp.Machine) int {
	separator, t := l.OptString(2, ""), l.CheckTable(1)
	var parts []string
	for i, last := l.OptInt(3, 1), l.OptInt(4, t.Len()); i <= last; i++ {
		text, ok := interp.ToString(t.GetInt(i))
		if !ok {
			return l.Fail("invalid value (%s) at index %d in table for 'concat'", interp.TypeName(t.GetInt(i)), i)
		}
		parts = append(parts, text)
	}
	return l.Push(l.Join(parts, separator))
}

func tableInsert(l *interp.Machine) int {
	t := l.CheckTable(1)
	end := t.Len() + 1
	position := end
	if l.ArgCount() == 3 {
		position = l.CheckInt(2)
	} else if l.ArgCount() != 2 {
		return l.Fail("wrong number of arguments to 'insert'")
	}
	if l.Writable(t) {
		for i := end; i > position && l.Step(); i-- {
			if rest := t.Elements(position, i); rest != nil {
				copy(rest[1:], rest)
				break
			}
			t.SetInt(i, t.GetInt(i-1))
		}
		t.SetInt(position, l.Arg(l.ArgCount()))
	}
	return 0
}

func tableRemove(l *interp.Machine) int {
	t := l.CheckTable(1)
	last := t.Len()
	position := l.OptInt(2, last)
	if position < 1 || position > last || !l.Writable(t) {
		return 0
	}
	removed := t.GetInt(position)
	if rest := t.Elements(position, last); rest != nil {
		copy(rest, rest[1:])
	} else {
		for i := position; i < last && l.Step(); i++ {
			t.SetInt(i, t.GetInt(i+1))
		}
	}
	t.SetInt(last, nil)
	return l.Push(removed)
}

func tableSort(l *interp.Machine) int {
	s := sorter{l: l, t: l.CheckTable(1)}
	if l.Arg(2) != nil {
		s.order = l.CheckFunction(2)
	}
	s.sort(1, s.t.Len()) // a read-only table has no elements
	return 0
}

// sorter is a quicksort that compares and swaps as that of Lua 5.1 does. Another algorithm would order equal elements differently.
type sorter struct {
	l     *interp.Machine
	t     *interp.Table
	order interp.Value // the function of the script, or nil
}

// less is false after an error, which ends all loops.
func (s sorter) less(a, b interp.Value) bool {
	if s.order == nil {
		return s.l.Step() && s.l.Less(a, b)
	}
	return interp.Truthy(s.l.Call(s.order, a, b))
}

func (s sorter) swap(i, j int) {
	if a, b := s.t.GetInt(i), s.t.GetInt(j); !s.l.Failed() {
		s.t.SetInt(i, b)
		s.t.SetInt(j, a)
	}
}

// orderPair swaps two elements if the second is less, and reports that.
func (s sorter) orderPair(i, j int) bool {
	wrong := s.less(s.t.GetInt(j), s.t.GetInt(i))
	if wrong {
		s.swap(i, j)
	}
	return wrong
}

func (s sorter) sort(low, high int) {
	for low < high && !s.l.Failed() {
		if s.orderPair(low, high); high-low == 1 {
			return
		}
		middle := (low + high) / 2
		if !s.orderPair(low, middle) {
			s.orderPair(middle, high)
		}
		if high-low == 2 {
			return
		}
		// Only the smaller part recurses, which bounds the depth.
		if pivot := s.partition(low, middle, high); pivot-low < high-pivot {
			s.sort(low, pivot-1)
			low = pivot + 1
		} else {
			s.sort(pivot+1, high)
			high = pivot - 1
		}
	}
}

// partition moves the middle element to its final index, which it returns, with no greater element before it and no lesser after.
func (s sorter) partition(low, middle, high int) int {
	pivot := s.t.GetInt(middle)
	s.swap(middle, high-1)
	for i, j := low+1, high-2; ; i, j = i+1, j-1 {
		// The bounds matter only for a function such as a <= b, which Redis may refuse, but release 0.4.0 accepts.
		for i < high-1 && s.less(s.t.GetInt(i), pivot) {
			i++
		}
		for j > low && s.less(pivot, s.t.GetInt(j)) {
			j--
		}
		if j < i {
			s.swap(high-1, i)
			return i
		}
		s.swap(i, j)
	}
}
