package lua

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/compute/lua/interp"
)

// openStrings creates the table string, which also has the methods of strings.
func (s *state) openStrings() {
	directive := regexp.MustCompile(`^%([-+ #0]{0,5})([0-9]{0,2})(\.[0-9]{0,2})?([cdiouxXeEfgGqs%])`)
	t := s.library("string", functions{
		"format": func(l *interp.Machine) int { return format(l, directive) },
		"upper":  func(l *interp.Machine) int { return switchCase(l, 'a', 'z') },
		"lower":  func(l *interp.Machine) int { return switchCase(l, 'A', 'Z') },
		"rep": func(l *interp.Machine) int {
			text, count := l.CheckString(1), max(interp.ToInteger(l.CheckNumber(2)), 0)
			if !l.Reserve(float64(len(text)) * float64(count)) {
				return 0
			}
			return l.Push(strings.Repeat(text, int(count)))
		},
		"byte": func(l *interp.Machine) int {
			first := l.OptInt(2, 1)
			part := substring(l.CheckString(1), first, l.OptInt(3, first))
			if len(part) > interp.MaxResults {
				return l.Fail("string slice too long")
			}
			for i := range len(part) {
				l.Push(float64(part[i]))
			}
			return len(part)
		},
		"sub": func(l *interp.Machine) int {
			return l.Push(substring(l.CheckString(1), l.OptInt(2, 1), l.OptInt(3, -1)))
		},
		"find":   func(l *interp.Machine) int { return find(l, true) },
		"match":  func(l *interp.Machine) int { return find(l, false) },
		"gmatch": gmatch,
		"gfind":  gmatch,
		"gsub":   gsub,
		"len":    func(l *interp.Machine) int { return l.Push(float64(len(l.CheckString(1)))) },
		"reverse": func(l *interp.Machine) int {
			text := []byte(l.CheckString(1))
			slices.Reverse(text)
			return l.Push(string(text))
		},
		"char": char,
	})
	meta := readOnly(nil)
	meta.Set("__index", t)
	s.machine.StringMetatable = meta
}

func char(l *interp.Machine) int {
	text := make([]byte, l.ArgCount())
	for i := range text {
		code := l.CheckInt(i + 1)
		if text[i] = byte(code); code < 0 || code > 0xff {
			return l.FailArg(i+1, "invalid value")
		}
	}
	return l.Push(string(text))
}

// substring takes positions that count from 1, or from the end if they are negative.
func substring(text string, first, last int) string {
	if first < 0 {
		first += len(text) + 1
	}
	if last < 0 {
		last += len(text) + 1
	}
	if first, last = max(first, 1), min(last, len(text)); first > last {
		return ""
	}
	return text[first-1 : last]
}

func switchCase(l *interp.Machine, first, last byte) int {
	text := []byte(l.CheckString(1))
	for i, c := range text {
		if c >= first && c <= last {
			text[i] ^= 'a' - 'A'
		}
	}
	return l.Push(string(text))
}

func format(l *interp.Machine, directive *regexp.Regexp) int {
	var parts []string
	for rest, argument := l.CheckString(1), 1; ; {
		start := strings.IndexByte(rest, '%')
		if start < 0 {
			return l.Push(l.Join(append(parts, rest), ""))
		}
		m := directive.FindStringSubmatch(rest[start:min(len(rest), start+16)])
		if m == nil {
			return l.Fail("invalid option '%.2s' to 'format'", rest[start:])
		}
		text := "%"
		if m[4] != "%" {
			argument++
			text = formatArgument(l, argument, m[1], m[2], m[3], m[4])
		}
		parts, rest = append(parts, rest[:start], text), rest[start+len(m[0]):]
	}
}

func formatArgument(l *interp.Machine, i int, flags, width, precision, verb string) string {
	var text string
	switch verb {
	case "d", "i":
		return fmt.Sprintf("%"+flags+width+precision+"d", interp.ToInteger(l.CheckNumber(i)))
	case "o", "u", "x", "X":
		return formatUnsigned(toUnsigned(l.CheckNumber(i)), flags, width, precision, verb)
	case "q":
		return `"` + strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", "\\\n", "\r", `\r`, "\x00", `\000`).Replace(l.CheckString(i)) + `"`
	case "c":
		text = string([]byte{byte(interp.ToInteger(l.CheckNumber(i)))})
	case "s":
		if text = l.CheckString(i); precision != "" {
			length, _ := strconv.Atoi(precision[1:]) // a point alone means 0
			text = text[:min(len(text), length)]
		}
	default:
		n := l.CheckNumber(i)
		if precision == "" {
			precision = ".6"
		}
		if !math.IsInf(n, 0) && !math.IsNaN(n) {
			return fmt.Sprintf("%"+flags+width+precision+verb, n)
		}
		if text = interp.FormatNumber(n, 1); verb == strings.ToUpper(verb) {
			text = strings.ToUpper(text)
		}
		if text[0] != '-' && strings.Contains(flags, "+") {
			text = "+" + text
		}
	}
	columns, _ := strconv.Atoi(width) // none means 0
	padding := strings.Repeat(" ", max(columns-len(text), 0))
	if strings.Contains(flags, "-") {
		return text + padding
	}
	return padding + text
}

// formatUnsigned corrects where Go differs from C, which prints no sign, gives 0 no prefix, and counts a prefix in the width.
func formatUnsigned(n uint64, flags, width, precision, verb string) string {
	ignored := "+ "
	if n == 0 && verb != "o" {
		ignored += "#"
	}
	flags = string(slices.DeleteFunc([]byte(flags), func(flag byte) bool { return strings.IndexByte(ignored, flag) >= 0 }))
	padsAfterPrefix := strings.Contains(flags, "#") && strings.Contains(flags, "0") && !strings.Contains(flags, "-") && precision == ""
	if padsAfterPrefix && strings.EqualFold(verb, "x") {
		columns, _ := strconv.Atoi(width) // none means 0
		width = strconv.Itoa(max(columns-2, 1))
	}
	return fmt.Sprintf("%"+flags+width+precision+strings.Replace(verb, "u", "d", 1), n)
}
