package bench

import (
	"fmt"
	"strings"
)

// The layout of the chart, within the viewBox of docs/images/world.svg. That file also has the styles.
const (
	chartLeft, chartTop = 186, 104
	panelWidth          = 134
	barLength           = 76 // the rest of a panel is for the value
	barPitch            = 30
)

// panel is a bar chart of one figure, on a linear scale from 0.
type panel struct{ title, unit, figure string }

func worldPanels() []panel {
	return []panel{
		{"Likes and carts", "ms, median", "write_p50"},
		{"Sales", "ms, median", "sale_p50"},
		{"Sales", "ms, 99th percentile", "sale_p99"},
		{"Sydney cut off", "% failed likes, carts", "remote_write_percent"},
		{"Sydney cut off", "% failed sales", "remote_sale_percent"},
		{"After the cut", "items oversold", "oversold"},
	}
}

// value turns a share of answers into one of failures, so that a shorter bar is better in every panel.
func (p panel) value(all figures, system worldSystem) (float64, bool) {
	v, _, ok := one(system.result, p.figure)(all)
	if ok && strings.HasSuffix(p.figure, "_percent") {
		v = 100 - v
	}
	return v, ok
}

// worldChart returns the elements of the README's chart.
func worldChart(all figures, _ runNotes) string {
	var b strings.Builder
	chartText(&b, 20, 32, "title", "One shop in Washington, Frankfurt, São Paulo, Tokyo and Sydney. Shorter is better.")
	note := "All servers share one machine with emulated delays, and sync every write. The cut lasts " + all.text(worldSystems()[0].result, "cut_seconds") + " s."
	footnote := ""
	for i, system := range worldSystems() {
		if cores, _, _ := one(system.result, "steady_cores")(all); cores > 1 {
			system.label += " *"
			footnote = " * Limited by the processor."
		}
		chartText(&b, 20, chartTop+i*barPitch+14, "label", system.label)
	}
	for i, p := range worldPanels() {
		p.draw(&b, chartLeft+i*panelWidth, all)
	}
	chartText(&b, 20, chartTop+len(worldSystems())*barPitch+20, "note", note+footnote)
	return b.String()
}

func (p panel) draw(b *strings.Builder, x int, all figures) {
	chartText(b, x, chartTop-32, "heading", p.title)
	chartText(b, x, chartTop-14, "note", p.unit)
	fmt.Fprintf(b, "<path class=\"axis\" d=\"M%d %dv%d\"/>\n", x, chartTop-4, len(worldSystems())*barPitch-4)
	most := 1.0
	for _, system := range worldSystems() {
		v, _ := p.value(all, system)
		most = max(most, v)
	}
	for i, system := range worldSystems() {
		y, class, text := chartTop+i*barPitch, "peer", "not measured"
		if strings.HasPrefix(system.label, "Selvedge") {
			class = "own"
		}
		v, ok := p.value(all, system)
		if ok {
			text = number(v)
		}
		length := barLength * v / most
		if v > 0 {
			fmt.Fprintf(b, "<rect class=\"%s\" x=\"%d\" y=\"%d\" width=\"%.1f\" height=\"18\"/>\n", class, x, y, max(length, 1))
		}
		chartText(b, x+int(length)+7, y+14, "value", text)
	}
}

func chartText(b *strings.Builder, x, y int, class, text string) {
	fmt.Fprintf(b, "<text class=\"%s\" x=\"%d\" y=\"%d\">%s</text>\n", class, x, y, text)
}
