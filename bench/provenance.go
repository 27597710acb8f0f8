package bench

import (
	"slices"
	"strconv"
	"strings"
)

// runNotes are the notes of all results named "machine", which the scripts write for each part of a run.
type runNotes []map[string]string

// distinct returns the values of a key in the order in which they first appear.
func (n runNotes) distinct(key string) (values []string) {
	for _, notes := range n {
		if v := notes[key]; v != "" && v != "absent" && !slices.Contains(values, v) {
			values = append(values, v)
		}
	}
	return values
}

// line returns the "Run:" line of a section of the report, which says where and when it was measured.
// If its parts ran at different commits or on different machines, it names all of them.
func (n runNotes) line() string {
	var facts []string
	for _, fact := range []struct{ label, key string }{{"commit ", "Selvedge"}, {"", "date"}, {"", "processor"}, {"", "memory"}, {"kernel ", "kernel"},
		{"", "disk"}, {"", "go"}, {"load average before the run ", "load before"}, {"", "PostgreSQL"}, {"", "pgvector"},
		{"", "SQLite"}, {"", "Redis"}, {"", "MongoDB"}, {"", "Mosquitto"}, {"", "wrk"}} {
		values := n.distinct(fact.key)
		if len(values) == 0 {
			continue
		}
		if fact.key == "load before" {
			values = values[:1] // later parts only see the load of earlier ones
		}
		facts = append(facts, fact.label+strings.Join(values, " and "))
	}
	if len(facts) == 0 {
		return ""
	}
	return "Run: " + strings.Join(facts, "; ") + "." + n.lengths() + n.stealWarning() + "\n\n"
}

// lengths returns the "Lengths:" line: the rounds, durations and data sizes, each with the parts of the run that used them.
func (n runNotes) lengths() string {
	var groups []string
	for _, lengths := range n.distinct("lengths") {
		same := slices.DeleteFunc(slices.Clone(n), func(notes map[string]string) bool { return notes["lengths"] != lengths })
		groups = append(groups, lengths+" (`"+strings.Join(same.distinct("part"), "`, `")+"`)")
	}
	if len(groups) == 0 {
		return ""
	}
	return "\nLengths: " + strings.Join(groups, "; ") + "."
}

const maxStealPercent = 5

// stealWarning names the parts during which the host withheld much processor time. Their latencies mostly measure the host's pauses.
func (n runNotes) stealWarning() string {
	var parts []string
	for _, notes := range n {
		if percent, err := strconv.Atoi(notes["steal"]); err == nil && percent > maxStealPercent {
			parts = append(parts, notes["steal"]+" % (`"+notes["part"]+"`)")
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return "\n**Steal time makes these parts unreliable:** " + strings.Join(parts, ", ") + "."
}
