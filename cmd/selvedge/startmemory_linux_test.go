package main

import (
	"slices"
	"testing"
)

func TestOnlyUnchangedPagesOfTheProgramAreUnmapped(t *testing.T) {
	t.Parallel()
	const smaps = `1000-2000 r-xp 00000000 fe:00 7 /bin/selvedge (deleted)
Anonymous:             0 kB
VmFlags: rd ex mr mw me
2000-3000 r--p 00001000 fe:00 7 /bin/selvedge (deleted)
Swap:                  0 kB
3000-4000 r--p 00002000 fe:00 7 /bin/selvedge (deleted)
Anonymous:             4 kB
4000-5000 r--p 00003000 fe:00 7 /bin/selvedge (deleted)
Swap:                  4 kB
5000-6000 rw-p 00004000 fe:00 7 /bin/selvedge (deleted)
6000-7000 r--p 00000000 fe:00 8 /lib/other
7000-8000 r-xp 00000000 00:00 0
`
	want := []mapping{{0x1000, 0x2000, "fe:00 7", true}, {0x2000, 0x3000, "fe:00 7", true}}
	if got := unchangedMappings(smaps, 0x1800); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := unchangedMappings(smaps, 0x7800); got != nil {
		t.Errorf("a program in anonymous memory, as after unpacking, gives %v", got)
	}
}
