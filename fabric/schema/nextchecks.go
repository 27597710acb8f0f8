package schema

import "encoding/json"

// ExtraNextChecks, in CollectionSpec.Extra, lists as JSON the checks that a deploy declares after its switch. They already apply to
// the writes of the active version, but not to migrations or to the old version.
const ExtraNextChecks = "nextChecks"

// NextChecksText returns the value of ExtraNextChecks.
func NextChecksText(checks []string) string {
	if len(checks) == 0 {
		return ""
	}
	text, _ := json.Marshal(checks) // strings always encode
	return string(text)
}

func parseNextChecks(text string) (checks []string) {
	if text != "" && json.Unmarshal([]byte(text), &checks) != nil {
		return nil
	}
	return checks
}
