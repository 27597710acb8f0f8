package schedule

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/query/fn/calendar"
)

// macros maps each macro to the schedule that it stands for.
var macros = map[string]string{
	"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
	"@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *", "@every": "every",
}

// field describes one of the five cron fields.
type field struct {
	name        string
	first, last int
	names       string // space-separated names of the values, starting at first; a field with names is cyclic
}

func cronFields() [5]field {
	return [5]field{
		{name: "minute", last: 59},
		{name: "hour", last: 23},
		{name: "day of the month", first: 1, last: 31},
		{name: "month", first: 1, last: 12, names: "january february march april may june july august september october november december"},
		{name: "day of the week", last: 7, names: "sunday monday tuesday wednesday thursday friday saturday"},
	}
}

// Parse reads a schedule.
func Parse(text string) (Schedule, error) {
	s := Schedule{text: text}
	if err := s.parse(strings.Fields(text)); err != nil {
		return Schedule{}, fmt.Errorf("schedule %q: %w", text, err)
	}
	return s, nil
}

func (s *Schedule) parse(parts []string) error {
	hasZone := len(parts) > 0 && strings.Contains(parts[0], "=")
	if hasZone {
		if err := s.parseZone(parts[0]); err != nil {
			return err
		}
		parts = parts[1:]
	}
	parts = strings.Fields(strings.ToLower(strings.Join(parts, " ")))
	if len(parts) > 0 && parts[0][0] == '@' {
		expansion, known := macros[parts[0]]
		if !known {
			return errors.New("unknown macro: want @hourly, @daily, @weekly, @monthly, @yearly, or @every and a duration")
		}
		parts = append(strings.Fields(expansion), parts[1:]...)
	}
	switch {
	case len(parts) == 2 && parts[0] == "every" && hasZone:
		return errors.New("a time zone has no effect on an interval: leave it out, or write the five fields of cron")
	case len(parts) == 2 && parts[0] == "every":
		return s.parseInterval(parts[1])
	case len(parts) == 5:
		return s.parseFields(parts)
	}
	return errors.New("want every and a duration, as in every 10m, a macro such as @daily, or five fields: minute, hour, day of the month, month, " +
		"day of the week, as in 30 3 * * mon; a time zone comes first, as in CRON_TZ=Europe/Berlin @daily")
}

func (s *Schedule) parseZone(text string) error {
	key, name, _ := strings.Cut(text, "=")
	zone, known := calendar.ZoneNamed(name)
	if !known || !strings.EqualFold(key, "CRON_TZ") && !strings.EqualFold(key, "TZ") {
		return errors.New("unknown time zone: want CRON_TZ= and an IANA time zone name with its exact spelling, as in CRON_TZ=Europe/Berlin")
	}
	s.zone = zone
	return nil
}

func (s *Schedule) parseInterval(text string) (err error) {
	if s.interval, err = time.ParseDuration(text); err != nil || s.interval < MinInterval || s.interval%time.Millisecond != 0 {
		return fmt.Errorf("want a duration of %s or more after every, as in every 10m", MinInterval)
	}
	return nil
}

func (s *Schedule) parseFields(parts []string) (err error) {
	sets := [...]*uint64{&s.minutes, &s.hours, &s.days, &s.months, &s.weekdays}
	for i, f := range cronFields() {
		if *sets[i], err = f.parse(parts[i]); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	s.eitherDay = parts[2][0] != '*' && parts[4][0] != '*'
	if _, ok := s.next(time.Unix(0, 0).UTC()); !ok {
		return errors.New("no month has this day")
	}
	return nil
}

// parse reads a list of numbers, ranges and steps.
func (f *field) parse(text string) (set uint64, err error) {
	period := len(strings.Fields(f.names)) // 0 unless the field is cyclic
	for part := range strings.SplitSeq(text, ",") {
		span, by, stepped := strings.Cut(part, "/")
		step := 1
		if stepped {
			if step, err = strconv.Atoi(by); err != nil || step < 1 {
				return 0, fmt.Errorf("%q is not a step: want a positive integer", by)
			}
		}
		first, last, err := f.parseRange(span, stepped)
		if err != nil {
			return 0, err
		}
		if last < first {
			if period == 0 {
				return 0, fmt.Errorf("the range %q ends before it begins: write two ranges with a comma", span)
			}
			last += period
		}
		for i := range (last-first)/step + 1 {
			n := first + i*step
			if period > 0 { // this also makes 7 a Sunday
				n = (n-f.first)%period + f.first
			}
			set |= 1 << n
		}
	}
	return set, nil
}

// parseRange reads a star, a value or a range. A single value with a step is a range to the end of the field.
func (f *field) parseRange(span string, stepped bool) (first, last int, err error) {
	if span == "*" {
		return f.first, f.last, nil
	}
	from, to, ranged := strings.Cut(span, "-")
	if first, err = f.parseValue(from); err != nil {
		return 0, 0, err
	}
	switch {
	case ranged:
		last, err = f.parseValue(to)
		return first, last, err
	case stepped:
		return first, f.last, nil
	}
	return first, first, nil
}

func (f *field) parseValue(text string) (int, error) {
	for i, name := range strings.Fields(f.names) {
		if text == name[:3] || text == name {
			return f.first + i, nil
		}
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < f.first || n > f.last {
		return 0, fmt.Errorf("%q is not a number from %d to %d", text, f.first, f.last)
	}
	return n, nil
}
