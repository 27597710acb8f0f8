package fabric

import "testing"

// isPinned calls busy without its lock, so a consumer can pin the home again in the meantime.
func TestIdlePinDoesNotRemoveItsReplacement(t *testing.T) {
	t.Parallel()
	var table ownershipTable
	table.pins = map[string]*homePin{"home": {busy: func() bool {
		table.pins["home"] = &homePin{busy: func() bool { return true }}
		return false
	}}}
	for attempt := range 2 {
		if !table.isPinned("home", 2) {
			t.Errorf("request %d gets the home of a busy consumer", attempt)
		}
	}
}
