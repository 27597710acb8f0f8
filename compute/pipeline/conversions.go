package pipeline

import (
	"fmt"
	"strings"
)

// conversionFamily is the namespace of the functions that convert units. Their names are case-sensitive, because Mm is not mm.
const conversionFamily = "unitconversion"

// measure is a unit with its size in the smallest unit of its quantity.
type measure struct {
	name string
	size int64
}

// quantities has the units of each quantity, and the conversions between them.
var quantities = []struct {
	measures    map[string]measure
	conversions string
}{
	{map[string]measure{
		"nm": {"nanometres", 1}, "um": {"micrometres", 1e3}, "mm": {"millimetres", 1e6}, "cm": {"centimetres", 1e7}, "m": {"metres", 1e9}, "km": {"kilometres", 1e12},
		"Mm": {"megametres", 1e15}, "in": {"inches", inch}, "ft": {"feet", 12 * inch}, "yd": {"yards", 36 * inch}, "mi": {"miles", 63_360 * inch},
	}, "MmTokm cmToft cmToin cmTokm cmTom cmTomi cmTomm cmTonm cmToum cmToyd kmTocm kmToft kmToin kmTom kmTomi kmTomm kmTonm kmToum kmToyd mTocm mToft mTomm mToyd miTokm"},
	{map[string]measure{
		"ug": {"micrograms", 1e3}, "mg": {"milligrams", 1e6}, "g": {"grams", 1e9}, "kg": {"kilograms", 1e12}, "t": {"tonnes", 1e15},
		"oz": {"ounces", pound / 16}, "lb": {"pounds", pound}, "Stone": {"stones", 14 * pound}, "ST": {"short tons", 2000 * pound}, "LT": {"long tons", 2240 * pound},
	}, "gTokg gTomg gToug kgToLT kgToST kgToStone kgTog kgTolb kgTooz kgTot tTog tTokg"},
	{map[string]measure{"ml": {"millilitres", 1}, "l": {"litres", 1e3}, "m3": {"cubic metres", 1e6}}, "lTom3 lToml m3Tol mlTol"},
	{map[string]measure{
		"ns": {"nanoseconds", 1}, "us": {"microseconds", 1e3}, "ms": {"milliseconds", 1e6}, "s": {"seconds", 1e9}, "m": {"minutes", 60e9}, "h": {"hours", 3600e9},
		"d": {"days", 86_400e9}, "y": {"Gregorian years", 365.2425 * 86_400e9},
	}, "dToh hTom hTos mTos sToms sTons sTous yTod"},
}

const (
	inch  = 25_400_000      // nanometres
	pound = 453_592_370_000 // nanograms
)

// unitConversions returns a function for each conversion. It multiplies by a reduced fraction, which keeps round results exact.
func unitConversions() (out []Function) {
	for _, q := range quantities {
		for name := range strings.FieldsSeq(q.conversions) {
			a, b, _ := strings.Cut(name, "To")
			from, to := q.measures[a], q.measures[b]
			divisor := from.size
			for rest := to.size; rest != 0; {
				divisor, rest = rest, divisor%rest
			}
			numerator, denominator := from.size/divisor, to.size/divisor
			out = append(out, Function{conversionFamily, name, "number", "From " + from.name + " to " + to.name + ".",
				fmt.Sprintf("@number * %d / %d", numerator, denominator), fmt.Sprintf("%s:%s(%d)", conversionFamily, name, denominator), fmt.Sprint(numerator)})
		}
	}
	return out
}
