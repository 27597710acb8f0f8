package userfile

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// separators decides what points and commas mean in the numbers of one column, after it has seen all of them.
type separators struct {
	point, comma bool // the character was seen as a decimal separator
}

// stripNumber strips spaces, apostrophes and percent signs from a number.
func stripNumber(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || strings.ContainsRune("'’%", r) {
			return -1
		}
		return r
	}, text)
}

// observe records the decimal separator of a number, if it is unambiguous. 12.5, 0.125 and 1,234.567 prove a decimal point.
// 12.345 does not, because it may be twelve thousand.
func (s *separators) observe(text string) {
	text = stripNumber(text)
	last := strings.LastIndexAny(text, ".,")
	if last < 0 {
		return
	}
	integerPart, separator := strings.TrimPrefix(text[:last], "-"), text[last:last+1]
	hasOtherSeparator := strings.ContainsAny(strings.ReplaceAll(integerPart, separator, ""), ".,")
	if strings.Contains(integerPart, separator) || !hasOtherSeparator && len(text)-last-1 == 3 && len(integerPart) > 0 && len(integerPart) <= 3 && integerPart != "0" {
		return
	}
	s.point = s.point || separator == "."
	s.comma = s.comma || separator == ","
}

// parseCount parses a number of users with the separators that observe has found.
func (s separators) parseCount(text string) (float64, error) {
	if s.point && s.comma {
		return 0, errors.New("the column has numbers with a decimal point and others with a decimal comma: write all in one way")
	}
	number := stripNumber(text)
	thousands := ".,"
	switch {
	case s.point:
		thousands = ","
	case s.comma:
		thousands = "."
	}
	number = strings.Map(func(r rune) rune {
		if strings.ContainsRune(thousands, r) {
			return -1
		}
		return r
	}, number)
	if s.comma {
		number = strings.Replace(number, ",", ".", 1)
	}
	value, err := strconv.ParseFloat(number, 64)
	switch {
	case err != nil || strings.ContainsFunc(number, unicode.IsLetter):
		return 0, fmt.Errorf("%.40q is not a number of users", text)
	case value < 0:
		return 0, fmt.Errorf("%.40q is a negative number of users", text)
	case value > maxCount:
		return 0, fmt.Errorf("%.40q is too large for a number of users", text)
	}
	return value, nil
}

// maxCount is the largest number of users in one row. It keeps float64 sums exact.
const maxCount = 1e12

// parseDegrees reads a coordinate: 52.52, 52,52, 52.52° N or 52° 31' 12" N.
func parseDegrees(text string, limit float64) (float64, error) {
	errInvalid := fmt.Errorf("%.40q is not a coordinate: want degrees, as 52.52 or 13,405", text)
	sign, rest := 1.0, strings.ToUpper(text)
	if at := strings.IndexAny(rest, "NSEWO"); at >= 0 { // O is read as Ost (east), although it may mean Ouest
		if rest[at] == 'S' || rest[at] == 'W' {
			sign = -1
		}
		rest = rest[:at] + " " + rest[at+1:]
	}
	parts := strings.FieldsFunc(strings.ReplaceAll(rest, ",", "."), func(r rune) bool {
		return unicode.IsSpace(r) || strings.ContainsRune("°º'’′\"”″", r)
	})
	if len(parts) == 0 || len(parts) > 3 {
		return 0, errInvalid
	}
	value := 0.0
	for i, unit := range []float64{1, 60, 3600}[:len(parts)] {
		part, err := strconv.ParseFloat(parts[i], 64)
		if err != nil || i > 0 && (part < 0 || part >= 60) || strings.ContainsFunc(parts[i], unicode.IsLetter) {
			return 0, errInvalid
		}
		if i == 0 && strings.HasPrefix(parts[0], "-") {
			sign, part = -1, -part
		}
		value += part / unit
	}
	if value > limit {
		return 0, fmt.Errorf("%.40q is beyond %g degrees: are latitude and longitude swapped?", text, limit)
	}
	return sign * value, nil
}

// parseLatLon parses a latitude and a longitude in one field, such as "52.52, 13.405" or "(52.52 13.405)".
func parseLatLon(text string) (latitude, longitude float64, ok bool) {
	parts := strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("(),;[]/", r) })
	if len(parts) != 2 || !strings.ContainsAny(parts[0], "0123456789") {
		return 0, 0, false
	}
	latitude, err := parseDegrees(parts[0], 90)
	if err != nil {
		return 0, 0, false
	}
	longitude, err = parseDegrees(parts[1], 180)
	return latitude, longitude, err == nil
}
