package main

import (
	"fmt"
	"os"
	"reflect"
	"strings"

	"golang.org/x/sys/unix"
)

// unmapProgram takes the code and the constants of the program out of the resident set. The initialisation of all packages has touched
// most of them, and the kernel maps many neighbours with each page. They stay in the page cache, where the kernel can now reclaim
// them first, and a page that is needed again costs a minor fault.
func unmapProgram() {
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		return
	}
	for _, m := range unchangedMappings(string(smaps), reflect.ValueOf(unmapProgram).Pointer()) {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.from, m.to-m.from, unix.MADV_DONTNEED) // locked memory is refused, and stays
	}
}

// mapping is an entry of /proc/self/smaps.
type mapping struct {
	from, to  uintptr
	file      string // device and inode; empty for anonymous memory
	unchanged bool   // it is read-only, and has no private page, as after a relocation or a breakpoint
}

// unchangedMappings returns the parts of the file that holds an address which the kernel can read from that file again.
func unchangedMappings(smaps string, address uintptr) (out []mapping) {
	var all []mapping
	program := ""
	for line := range strings.Lines(smaps) {
		var m mapping
		switch f := strings.Fields(line); {
		case len(f) >= 5 && !strings.HasSuffix(f[0], ":"):
			if _, err := fmt.Sscanf(f[0], "%x-%x", &m.from, &m.to); err != nil {
				return nil
			}
			if f[4] != "0" {
				m.file, m.unchanged = f[3]+" "+f[4], !strings.Contains(f[1], "w")
			}
			if all = append(all, m); m.from <= address && address < m.to {
				program = m.file
			}
		case len(all) > 0 && len(f) > 1 && (f[0] == "Anonymous:" || f[0] == "Swap:") && f[1] != "0":
			all[len(all)-1].unchanged = false
		}
	}
	for _, m := range all {
		if m.unchanged && m.file == program {
			out = append(out, m)
		}
	}
	return out
}
