package node

import (
	"slices"
	"strings"
)

// After a crash, the continuous backup recovers its last writes from a journal in the store. An older version ignores that journal,
// so recovery needs proof that none has written in between.

// storeSessions has the backup.Config.Session of this process, and of the last one that had the store open.
type storeSessions struct{ previous, current string }

// session names Pebble's options file, which gets a new number whenever the store is opened for writing.
func (f handoffFolder) session() string {
	names, _ := f.fs.List(f.dir) // without a session there is no recovery
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "OPTIONS-") })
	newest := ""
	for _, name := range names {
		if len(name) > len(newest) || len(name) == len(newest) && name > newest {
			newest = name
		}
	}
	return newest
}

// sessions gives all owners one session, because every machine of the location keeps the journal.
func (*ownership) sessions() storeSessions { return storeSessions{"machines", "machines"} }
