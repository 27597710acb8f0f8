package text

import (
	"fmt"

	"github.com/selvedge-db/selvedge/internal/unicode15"
)

// CheckSearchable refuses a text to search for if it has a letter or digit that is newer than Unicode 15.0. Such characters separate
// words, so that stored indexes stay valid. A search would ignore them, and miss or confuse the words that have them.
func CheckSearchable(s string) error {
	if r, found := unicode15.LaterLetter(s); found {
		return fmt.Errorf("the letter or digit %U is newer than Unicode 15.0, so no index of words has it; filter with CONTAINS instead", r)
	}
	return nil
}

// CheckSearchable is the function CheckSearchable if the analyzer splits words. Other analyzers keep all characters.
func (a *Analyzer) CheckSearchable(s string) error {
	if a == nil || !a.SplitsWords() {
		return nil
	}
	return CheckSearchable(s)
}
