// Package datepattern formats and parses times with the patterns of Java's SimpleDateFormat, such as
// yyyy-MM-dd'T'HH:mm:ss.SSS. Times are in UTC unless a parsed text has an offset, and names are English.
package datepattern

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Letters lists the letters that stand for a part of a time. Other letters need single quotes.
const Letters = "yMdHhmsSaEzZX"

// maxBytes limits a pattern.
const maxBytes = 256

// Pattern is a compiled pattern.
type Pattern []element

// element is a run of one letter, or one literal byte if width is 0.
type element struct {
	letter byte
	width  int
}

func (e element) numeric() bool {
	return e.width > 0 && (strings.IndexByte("ydHhmsS", e.letter) >= 0 || e.letter == 'M' && e.width < 3)
}

// Compile reads a pattern, and reports whether it is valid.
func Compile(text string) (p Pattern, ok bool) {
	if len(text) > maxBytes {
		return nil, false
	}
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case strings.HasPrefix(text[i:], "''"):
			p = append(p, element{letter: c})
			i++
		case c == '\'':
			quoted = !quoted
		case quoted || (c < 'a' || c > 'z') && (c < 'A' || c > 'Z'):
			p = append(p, element{letter: c})
		case strings.IndexByte(Letters, c) < 0:
			return nil, false
		case i > 0 && text[i-1] == c:
			p[len(p)-1].width++
		default:
			p = append(p, element{c, 1})
		}
	}
	return p, !quoted
}

// Format writes a time in Unix milliseconds.
func (p Pattern) Format(ms int64) string {
	t := time.UnixMilli(ms).UTC()
	var out []byte
	for _, e := range p {
		switch {
		case e.width == 0:
			out = append(out, e.letter)
		case e.numeric():
			out = fmt.Appendf(out, "%0*d", e.width, e.number(t))
		case e.letter == 'M' && e.width > 3:
			out = append(out, t.Month().String()...)
		case e.letter == 'E' && e.width > 3:
			out = append(out, t.Weekday().String()...)
		default:
			out = t.AppendFormat(out, layouts[e.letter])
		}
	}
	return string(out)
}

var layouts = map[byte]string{'M': "Jan", 'E': "Mon", 'a': "PM", 'z': "MST", 'Z': "-0700", 'X': "Z07"}

func (e element) number(t time.Time) int {
	switch e.letter {
	case 'y':
		if e.width == 2 {
			return t.Year() % 100
		}
		return t.Year()
	case 'M':
		return int(t.Month())
	case 'd':
		return t.Day()
	case 'H':
		return t.Hour()
	case 'h':
		return (t.Hour()+11)%12 + 1
	case 'm':
		return t.Minute()
	case 's':
		return t.Second()
	}
	return t.Nanosecond() / int(time.Millisecond)
}

// Parse reads the time at the start of a text, in Unix milliseconds. Missing parts are those of 1970-01-01 00:00.
func (p Pattern) Parse(text string) (ms int64, ok bool) {
	parts := ['z' + 1]int{'y': 1970, 'M': 1, 'd': 1} // by letter
	for i, e := range p {
		length := 0
		switch {
		case e.width == 0:
			if text != "" && text[0] == e.letter {
				length = 1
			}
		case e.numeric():
			parts[e.letter], length = e.readNumber(text, i+1 < len(p) && p[i+1].numeric())
		case names[e.letter] != nil:
			parts[e.letter], length = readName(text, names[e.letter])
		default:
			parts['Z'], length = readOffset(text)
		}
		if length == 0 {
			return 0, false
		}
		text = text[length:]
	}
	hour := max(parts['H'], parts['h']%12)
	if parts['a'] == 2 && hour < 12 { // PM
		hour += 12
	}
	t := time.Date(parts['y'], time.Month(parts['M']), parts['d'], hour, parts['m'], parts['s'], 0, time.UTC)
	exists := int(t.Month()) == parts['M'] && t.Day() == parts['d'] && parts['y'] <= 9999 && hour < 24 && parts['h'] <= 12 && parts['m'] < 60 && parts['s'] < 60 && parts['S'] < 1000
	return t.Add(-time.Duration(parts['Z'])*time.Minute).UnixMilli() + int64(parts['S']), exists
}

// readNumber reads digits. If adjacent is set, another number follows without a separator, so the element's width limits the digits.
func (e element) readNumber(text string, adjacent bool) (n, length int) {
	limit := 9
	if adjacent {
		limit = min(limit, e.width)
	}
	for ; length < min(limit, len(text)) && text[length] >= '0' && text[length] <= '9'; length++ {
		n = n*10 + int(text[length]-'0')
	}
	if e.letter == 'y' && e.width <= 2 && length == 2 {
		n = 1970 + (n+30)%100 // two digits stand for 1970 to 2069
	}
	return n, length
}

var names = map[byte][]string{
	'M': {"January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November", "December"},
	'E': {"Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"},
	'a': {"AM", "PM"},
}

// readName reads a name or its first three letters, and returns its position from 1.
func readName(text string, known []string) (position, length int) {
	for i, name := range known {
		for _, n := range []int{len(name), min(3, len(name))} {
			if len(text) >= n && strings.EqualFold(text[:n], name[:n]) {
				return i + 1, n
			}
		}
	}
	return 0, 0
}

var offsetRegexp = regexp.MustCompile(`^(?:Z|UTC|GMT)?(?:([+-])(\d\d?)(?::?(\d\d))?)?`)

func readOffset(text string) (minutes, length int) {
	found := offsetRegexp.FindStringSubmatch(text)
	hours, _ := strconv.Atoi(found[2]) // 0 if it is absent
	minutes, _ = strconv.Atoi(found[3])
	if minutes += 60 * hours; found[1] == "-" {
		minutes = -minutes
	}
	return minutes, len(found[0])
}
