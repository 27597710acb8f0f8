package xlsx

import (
	"encoding/xml"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/nfp"

	"github.com/selvedge-db/selvedge/value"
)

const (
	maxStyleBytes  = 64 << 20
	maxStyles      = 1 << 20 // Excel allows 65,490
	maxFormatBytes = 1024    // Excel allows 255 characters
)

// numberFormat is what the format of a cell says about the meaning of its number.
type numberFormat struct {
	date, time, duration bool
	digits               string // the zero-padding pattern of a code, such as 00000 for a postcode
}

func (w *Workbook) loadStyles(part string) error {
	custom := map[string]numberFormat{}
	var ids []string
	err := w.eachElement(part, maxStyleBytes, func(s *scanner, list xml.StartElement) error {
		if list.Name.Local != "numFmts" && list.Name.Local != "cellXfs" {
			return nil
		}
		return s.eachChild(func(e xml.StartElement) (err error) {
			switch id := attribute(e, "numFmtId"); {
			case len(ids)+len(custom) >= maxStyles || s.decoder.InputOffset() > maxStyleBytes:
				return corruptionf("it has too many styles")
			case e.Name.Local == "xf":
				ids = append(ids, id)
			case e.Name.Local == "numFmt":
				custom[id], err = parseFormat(attribute(e, "formatCode"))
			}
			return err
		})
	})
	for _, id := range ids {
		format, ok := custom[id]
		if !ok {
			format = builtinFormat(id)
		}
		w.styles = append(w.styles, format)
	}
	return err
}

// builtinFormat returns one of the formats that a workbook need not list,
// including those of East Asia and Thailand.
func builtinFormat(id string) numberFormat {
	switch n, _ := strconv.Atoi(id); {
	case n == 22 || n == 77:
		return numberFormat{date: true, time: true}
	case n == 46 || n == 79:
		return numberFormat{duration: true}
	case n >= 14 && n <= 17 || n >= 27 && n <= 31 || n == 36 || n >= 50 && n <= 58 || n >= 71 && n <= 74 || n == 81:
		return numberFormat{date: true}
	case n >= 18 && n <= 21 || n >= 32 && n <= 35 || n == 45 || n == 47 || n >= 75 && n <= 80:
		return numberFormat{time: true}
	}
	return numberFormat{}
}

var codePattern = regexp.MustCompile(`^0[0 -]*0$`)

// parseFormat reads the first section of a format, which is the one for positive numbers.
func parseFormat(code string) (format numberFormat, err error) {
	if len(code) > maxFormatBytes {
		return format, corruptionf("a number format has %d bytes", len(code))
	}
	defer func() { // the parser can panic on a malformed format
		if recover() != nil {
			err = corruptionf("the number format %q can't be read", code)
		}
	}()
	parser := nfp.NumberFormatParser()
	sections := parser.Parse(code)
	if len(sections) == 0 {
		return format, nil
	}
	var pattern strings.Builder
	isNumber, hasMonth := false, false
	for _, token := range sections[0].Items {
		text := strings.ToLower(token.TValue)
		switch token.TType {
		case nfp.TokenTypeColor, nfp.TokenTypeCurrencyLanguage:
			continue
		case nfp.TokenTypeZeroPlaceHolder, nfp.TokenTypeHashPlaceHolder, nfp.TokenTypeDigitalPlaceHolder, nfp.TokenTypeGeneral:
			// Letters after digits are a unit, and digits after letters are fractions of a second.
			isNumber = isNumber || format == numberFormat{} && !hasMonth
		case nfp.TokenTypeElapsedDateTimes:
			format.duration = true
		case nfp.TokenTypeDateTimes:
			format.time = format.time || strings.ContainsAny(text, "hs/")
			format.date = format.date || strings.ContainsAny(text, "yde")
			hasMonth = hasMonth || strings.HasPrefix(text, "m")
		}
		pattern.WriteString(text)
	}
	if codePattern.MatchString(pattern.String()) {
		return numberFormat{digits: pattern.String()}, nil
	} else if isNumber {
		return numberFormat{}, nil
	}
	format.date = format.date || hasMonth && !format.time // m is a minute only beside hours or seconds
	return format, nil
}

// numberCell interprets a stored number according to its format.
func (w *Workbook) numberCell(stored string, format numberFormat) (cell Cell, ok bool) {
	n, err := strconv.ParseFloat(stored, 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return Cell{}, false
	}
	cell = Cell{Kind: Number, Text: numberText(stored, n)}
	switch {
	case format.digits != "" && isDigits(cell.Text):
		return Cell{Kind: Text, Text: fillPattern(format.digits, cell.Text)}, true
	case format.date || format.time || format.duration:
		if date, ok := w.dateCell(n, format); ok {
			return date, true
		}
		cell.Note = "has the format of a date, but no such date exists; it is imported as a number"
	}
	return cell, true
}

func isDigits(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool { return r < '0' || r > '9' })
}

// numberText writes a number as JSON.
func numberText(stored string, n float64) string {
	if digits := strings.TrimPrefix(stored, "-"); isDigits(digits) && digits[0] != '0' {
		return stored
	}
	// Spreadsheets show 15 digits. If the last 5 of them are zeros, what follows is an error of binary arithmetic: 0.1+0.2.
	short := value.Float(n).Digits()
	if len(short) > 15 && n != math.Trunc(n) {
		text := strconv.FormatFloat(n, 'e', 14, 64)
		if rounded, err := strconv.ParseFloat(text, 64); err == nil && strings.Contains(text, "00000e") {
			return value.Float(rounded).Digits()
		}
	}
	return short
}

// fillPattern puts digits in the place of the zeros, from the right.
func fillPattern(pattern, digits string) string {
	out := []byte(pattern)
	for i := len(out) - 1; i >= 0 && digits != ""; i-- {
		if out[i] == '0' {
			out[i], digits = digits[len(digits)-1], digits[:len(digits)-1]
		}
	}
	return digits + string(out)
}

// dateCell converts a spreadsheet serial number, in days, to a date, time or duration. Spreadsheets keep times to the millisecond.
func (w *Workbook) dateCell(days float64, format numberFormat) (Cell, bool) {
	const day = 24 * 60 * 60 * 1000
	if math.Abs(days) > 1e7 {
		return Cell{}, false
	}
	millis := int64(math.Round(days * day))
	if format.duration {
		return Cell{Kind: Duration, Text: durationText(millis)}, true
	}
	if !format.date && days >= 0 && days < 1 {
		return Cell{Kind: Time, Text: time.UnixMilli(min(millis, day-1)).UTC().Format("15:04:05.999")}, true
	}
	epoch := time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC)
	switch {
	case w.date1904:
		epoch = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
	case millis >= 0 && (millis/day == 0 || millis/day == 60): // Excel counts a 0 January and a 29 February 1900
		return Cell{}, false
	case millis > 0 && millis/day < 60:
		epoch = epoch.AddDate(0, 0, 1)
	}
	t := time.UnixMilli(epoch.UnixMilli() + millis).UTC()
	if !format.time && millis%day == 0 {
		return Cell{Kind: Date, Text: t.Format(time.DateOnly)}, t.Year() >= 1 && t.Year() <= 9999
	}
	return Cell{Kind: Timestamp, Text: t.Format("2006-01-02T15:04:05.999")}, t.Year() >= 1 && t.Year() <= 9999
}

func durationText(millis int64) string {
	sign := ""
	if millis < 0 {
		sign, millis = "-", -millis
	}
	return fmt.Sprintf("%sPT%dH%dM%sS", sign, millis/3_600_000, millis/60_000%60, strconv.FormatFloat(float64(millis%60_000)/1000, 'f', -1, 64))
}
