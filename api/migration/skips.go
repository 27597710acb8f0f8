package migration

import "fmt"

// Skip says that a migration has not run on some late rows of a collection.
type Skip struct{ Migration, Collection, Reason string }

// The values of Skip.Reason.
const (
	notRowByRow   = "it does not loop over them one by one"
	notIdempotent = "they may have been migrated before they were changed, and a second run might change them again"
	overwritten   = "the new version has changed them since"
	overwrites    = "it would change another document for them, which has been written since"
	withdrawn     = "it was withdrawn"
	waiting       = "their location has not migrated them yet, and reads may show their old form meanwhile"
	failed        = "it fails on them"
	removed       = "they were removed; any copies that it has made of them remain"
	truncated     = "a location that was away has truncated the collection; rows that the migration has changed or copied meanwhile remain"
	logLost       = "the log of a location that was away is incomplete"
	migratedTwice = "two locations have migrated them at the same time, with different results; `selvedge why` shows both"
	notRestored   = "it has overwritten a change, which a constraint refuses now; `selvedge why` shows it"
	superseded    = "a location that was away has changed or removed them, and they were written again before that was migrated; `selvedge why` shows both writes"
	newRegion     = "their region %s was created after it had begun"
	// wentOn is only a warning, and concerns no single collection.
	wentOn = "it has run without %s, whose rows the new version can read in their old form from its return until they are migrated"
	// mayRepeat is only a warning: the rows are migrated.
	mayRepeat = "a value that the old version has computed from a migrated one is now migrated twice"
	// So are the rows with these reasons.
	keepsValue = "it may keep what it has computed from values that the old version has changed since"
	guessed    = "it has run on them one by one, which is wrong if it totals, ranks or numbers rows; set its runIn"
	inPlace    = "it works in place, so a value that the old version has computed or copied from a migrated one may be migrated twice, and a changed one not at all"
)

// Warning returns the text for the reply of an apply.
func (s Skip) Warning() string {
	if s.Collection == "" {
		return s.Reason
	}
	if s.Reason == mayRepeat {
		return fmt.Sprintf("it has run on fields of %s that the old version has assigned since it began: check them, because %s", s.Collection, s.Reason)
	}
	if s.Reason == inPlace || s.Reason == keepsValue || s.Reason == guessed {
		return fmt.Sprintf("check the rows of %s that were written during the deploy, because %s", s.Collection, s.Reason)
	}
	return fmt.Sprintf("it has skipped rows of %s that were written during the deploy, because %s", s.Collection, s.Reason)
}
