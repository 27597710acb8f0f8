package bench

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// beginMark starts the line above generated text. The rest of that line names the command that writes it.
const beginMark = "<!-- figures: written by "

// part is the generated text between a beginMark and the line end.
type part struct {
	end    string
	tables []table
	text   func(figures, runNotes) string // instead of tables
}

// table holds the figures of one topic. The only table of a part has no title, because the document gives it a heading.
type table struct {
	title string
	rows  []row
}

// partOf returns the part with the given name.
func partOf(name string) (part, error) {
	single := func(topic string, rows []row) part {
		return part{end: "<!-- end of figures of " + topic + " -->", tables: []table{{rows: rows}}}
	}
	parts := map[string]part{
		"":             {end: "<!-- end of figures -->", tables: coreTables()},
		"comparisons":  {end: "<!-- end of figures of comparisons -->", tables: comparisonTables()},
		"forwarding":   {end: "<!-- end of figures of forwarding -->", tables: forwardingTables()},
		"sharding":     {end: "<!-- end of figures of sharding -->", tables: shardingTables()},
		"capacity":     {end: "<!-- end of figures of capacity -->", tables: capacityTables()},
		"text":         {end: "<!-- end of figures of text -->", tables: textTables()},
		"vectors":      {end: "<!-- end of figures of vectors -->", tables: vectorTables()},
		"jobs":         {end: "<!-- end of figures of large jobs -->", tables: jobTables()},
		"promises":     {end: "<!-- end of figures of promises -->", tables: promiseTables()},
		"world":        {end: "<!-- end of figures of the world -->", text: worldText},
		"world-chart":  {end: "<!-- end of figures of the chart -->", text: worldChart},
		"files":        single("files", fileRows()),
		"resp":         single("Redis commands", redisRows()),
		"applications": single("applications", applicationRows()),
		"compute":      single("functions and pipelines", computeRows()),
		"import":       single("imports", importRows()),
		"machines":     single("machines", machineRows()),
		"mqtt":         single("MQTT", mqttRows()),
		"planet":       single("many locations", planetRows()),
		"regions":      single("regions", regionRows()),
		"roles":        single("roles", roleRows()),
		"streaming":    single("streaming", streamingRows()),
		"streams":      single("streams", streamRows()),
	}
	if p, ok := parts[name]; ok {
		return p, nil
	}
	return part{}, fmt.Errorf("the part %q: want %s, or none for the core workloads", name, strings.Join(slices.Sorted(maps.Keys(parts))[1:], ", "))
}

// find returns the offsets of the generated text in a document.
func (p part) find(document []byte) (begin, end int, err error) {
	above, _, found := bytes.Cut(document, []byte(p.end))
	mark := above[max(bytes.LastIndex(above, []byte("<!--")), 0):]
	_, text, closed := bytes.Cut(mark, []byte("-->"))
	if !found || !closed || !bytes.HasPrefix(mark, []byte(beginMark)) {
		return 0, 0, fmt.Errorf("the document lacks the lines %q and %q", beginMark+"... -->", p.end)
	}
	return len(above) - len(text), len(above), nil
}

// row is one published figure. A floor of 0 means half of the target, or twice the target of a limit.
type row struct {
	what, unit    string
	target, floor float64
	limit         bool // smaller is better
	value         func(f figures) (value, spread float64, ok bool)
	remark        func(f figures) string // follows the value; may be nil
}

// untargeted returns a row that gives an absolute figure and has no target.
func untargeted(what, unit, workload, name string) row {
	return row{what: what, unit: unit, value: one(workload, name)}
}

// atMost returns a row whose target is an upper limit.
func atMost(what, unit string, target float64, workload, name string) row {
	return row{what: what, unit: unit, target: target, limit: true, value: one(workload, name)}
}

// hasTarget reports whether the row has a target. Only a limit can have the target 0.
func (r *row) hasTarget() bool { return r.target != 0 || r.limit }

// figures are all values found, by workload and name.
type figures map[string]map[string][]float64

// one is a figure by its names; of many runs the median.
func one(workload, name string) func(figures) (float64, float64, bool) {
	return func(f figures) (float64, float64, bool) {
		list := slices.Sorted(slices.Values(f[workload][name]))
		if len(list) == 0 {
			return 0, 0, false
		}
		return median(list), list[len(list)-1] - list[0], true
	}
}

// text formats the median of a figure.
func (f figures) text(workload, name string) string {
	v, _, _ := one(workload, name)(f)
	return number(v)
}

// ratio divides one figure by another.
func ratio(workload, name, by, byName string) func(figures) (float64, float64, bool) {
	return func(f figures) (float64, float64, bool) {
		a, _, ok := one(workload, name)(f)
		b, _, okBy := one(by, byName)(f)
		if !ok || !okBy || b == 0 {
			return 0, 0, false
		}
		above, below := f[workload][name], f[by][byName]
		return a / b, slices.Max(above)/slices.Min(below) - slices.Min(above)/slices.Max(below), true
	}
}

func median(sorted []float64) float64 {
	n := len(sorted)
	if n%2 == 1 {
		return sorted[n/2]
	}
	return (sorted[n/2-1] + sorted[n/2]) / 2
}

// verdict compares a figure with its target and floor.
func (r *row) verdict(v float64) string {
	floor := r.floor
	if floor == 0 && r.limit {
		floor = 2 * r.target
	} else if floor == 0 {
		floor = r.target / 2
	}
	reaches := func(bound float64) bool { return v >= bound && !r.limit || v <= bound && r.limit }
	switch {
	case reaches(r.target):
		return "met"
	case reaches(floor):
		return "missed"
	}
	return "below the floor of " + number(floor)
}

// line returns the row as a line of a Markdown table.
func (r *row) line(all figures) string {
	measured, spreadText := "not measured", ""
	v, spread, ok := r.value(all)
	if ok && v < 0 { // only a difference of two measurements can be negative
		measured, ok = "within noise", false
	}
	if ok {
		measured = strings.TrimSpace(number(v) + " " + r.unit)
	}
	if ok && r.remark != nil {
		measured += r.remark(all)
	}
	if spread > 0 {
		spreadText = number(spread)
	}
	return fmt.Sprintf("| %s | %s | %s |\n", r.what, measured, spreadText)
}

// verdictLine compares the row with its target. It is empty without a target or a figure. A figure within noise proves nothing.
func (r *row) verdictLine(all figures) string {
	v, _, ok := r.value(all)
	if !ok || v < 0 || !r.hasTarget() {
		return ""
	}
	return fmt.Sprintf("%s: %s; target %s, %s\n", r.what, strings.TrimSpace(number(v)+" "+r.unit), number(r.target), r.verdict(v))
}

// Verdicts returns a line for each measured figure of a part that has a target. The manual shows no targets.
func Verdicts(results []byte, name string) (string, error) {
	in, err := partOf(name)
	if err != nil {
		return "", err
	}
	all, _, err := collect(results)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	for _, t := range in.tables {
		for _, r := range t.rows {
			b.WriteString(r.verdictLine(all))
		}
	}
	return b.String(), nil
}

// Report puts the figures of many runs, a line of JSON each, between the marks of a part of a document.
func Report(results, document []byte, name string) ([]byte, error) {
	in, err := partOf(name)
	if err != nil {
		return nil, err
	}
	begin, end, err := in.find(document)
	if err != nil {
		return nil, err
	}
	all, notes, err := collect(results)
	if err != nil {
		return nil, err
	}
	if in.text != nil {
		return slices.Concat(document[:begin], []byte("\n\n"+in.text(all, notes)), document[end:]), nil
	}
	var b strings.Builder
	b.Write(document[:begin])
	b.WriteString("\n\n" + notes.line())
	for _, t := range in.tables {
		if t.title != "" {
			b.WriteString("### " + t.title + "\n\n")
		}
		b.WriteString("| figure | measured | spread |\n|---|---|---|\n")
		for _, r := range t.rows {
			b.WriteString(r.line(all))
		}
		b.WriteString("\n")
	}
	b.Write(document[end:])
	return []byte(b.String()), nil
}

// collect reads results. Lines that are not JSON are refused: a run that failed must not look like one that was left out.
func collect(results []byte) (figures, runNotes, error) {
	all, notes := figures{}, runNotes{}
	for line := range bytes.Lines(results) {
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		var r Result
		if err := json.Unmarshal(line, &r); err != nil || r.Name == "" {
			return nil, nil, fmt.Errorf("result %q is not one of a workload: %w", bytes.TrimSpace(line), errors.Join(err))
		}
		if all[r.Name] == nil && len(r.Figures) > 0 {
			all[r.Name] = map[string][]float64{}
		}
		for name, v := range r.Figures {
			all[r.Name][name] = append(all[r.Name][name], v)
		}
		if r.Name == "machine" {
			notes = append(notes, r.Notes)
		}
	}
	return all, notes, nil
}

// number shows three or four digits that count.
func number(v float64) string {
	switch {
	case v < 0:
		return "-" + number(-v)
	case v >= 1000 || v == float64(int64(v)):
		return thousands(int64(v + 0.5))
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.2f", v)
}

func thousands(n int64) string {
	text := fmt.Sprint(n)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}
