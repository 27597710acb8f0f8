package calendar

import (
	"archive/zip"
	_ "embed"
	"io"
	"slices"
	"strings"
	"time"
)

// zoneFiles is lib/time/zoneinfo.zip of the Go distribution, the IANA database in the
// version below. It is embedded because the machine's database may be missing or differ
// between locations.
//
//go:embed zoneinfo.zip
var zoneFiles string

// ZoneVersion is the version of the IANA Time Zone Database.
const ZoneVersion = "2025c"

// Zone is a time zone of the IANA database. Nil is UTC.
type Zone struct{ location *time.Location }

// ZoneNamed loads a time zone such as Europe/Berlin. It is slow enough that callers should
// cache the result.
func ZoneNamed(name string) (*Zone, bool) {
	if name == "UTC" || name == "" {
		return nil, name != ""
	}
	files, err := zip.NewReader(strings.NewReader(zoneFiles), int64(len(zoneFiles)))
	if err != nil {
		return nil, false
	}
	// files.Open would first sort all names, which takes longer than the rest of this function.
	at := slices.IndexFunc(files.File, func(f *zip.File) bool { return f.Name == name })
	if at < 0 {
		return nil, false
	}
	file, err := files.File[at].Open()
	if err != nil {
		return nil, false
	}
	defer file.Close()
	data, err := io.ReadAll(file)
	if err != nil {
		return nil, false
	}
	location, err := time.LoadLocationFromTZData(name, data)
	return &Zone{location}, err == nil
}

// ZoneNames returns the names of all time zones, sorted.
func ZoneNames() []string {
	files, err := zip.NewReader(strings.NewReader(zoneFiles), int64(len(zoneFiles)))
	if err != nil {
		return nil
	}
	var names []string
	for _, f := range files.File {
		if !strings.HasSuffix(f.Name, "/") {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	return names
}

// Local returns the zone's wall time at an instant, encoded as if it were UTC.
func (z *Zone) Local(ms int64) int64 {
	if z == nil {
		return ms
	}
	_, offset := time.UnixMilli(ms).In(z.location).Zone()
	return ms + int64(offset)*SecondMs
}

// Instant is the inverse of Local. An ambiguous time gives its first occurrence, and a time
// in a gap uses the offset from before the gap.
func (z *Zone) Instant(local int64) int64 {
	if z == nil {
		return local
	}
	before, after := z.Local(local-DayMs)-(local-DayMs), z.Local(local+DayMs)-(local+DayMs)
	if at := local - after; z.Local(local-before) != local && z.Local(at) == local {
		return at
	}
	return local - before
}

// Floor returns the last instant, at or before ms, at which the zone's clocks reached or skipped a
// boundary. floor returns the last boundary at or before a wall time.
func (z *Zone) Floor(ms int64, floor func(local int64) int64) int64 {
	if z == nil {
		return floor(ms)
	}
	for {
		rule := z.RuleAt(ms)
		boundary := floor(ms + rule.OffsetMs)
		at := boundary - rule.OffsetMs
		if at >= rule.Begin || rule.Begin > ms { // the offset has not changed since the boundary
			return at
		}
		ms = rule.Begin - 1
		switch before := floor(z.Local(ms)); {
		case before < boundary:
			return rule.Begin
		case before == boundary:
			ms = min(ms, at+2*DayMs) // offsets differ by less, so the changes in between do not matter
		}
	}
}

// Rule is the offset of a zone during one period.
type Rule struct {
	Name       string // an abbreviation such as CET, or +03 if the zone has none
	OffsetMs   int64
	Summer     bool  // daylight saving time
	Begin, End int64 // Latest+1 if the period has no such bound
}

// RuleAt returns the rule that applies at an instant.
func (z *Zone) RuleAt(ms int64) Rule {
	at := time.UnixMilli(ms).UTC()
	if z != nil {
		at = at.In(z.location)
	}
	name, offset := at.Zone()
	r := Rule{Name: name, OffsetMs: int64(offset) * SecondMs, Summer: at.IsDST(), Begin: Latest + 1, End: Latest + 1}
	begin, end := at.ZoneBounds()
	if !begin.IsZero() {
		r.Begin = begin.UnixMilli()
	}
	if !end.IsZero() {
		r.End = end.UnixMilli()
	}
	return r
}

// Location returns the zone as a *time.Location.
func (z *Zone) Location() *time.Location {
	if z == nil {
		return time.UTC
	}
	return z.location
}
