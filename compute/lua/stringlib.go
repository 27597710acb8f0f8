package lua

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	glua "github.com/yuin/gopher-lua"
)

// openStrings replaces the functions of the table string that follow Go instead of C, or that treat bytes as UTF-8.
func (s *state) openStrings() {
	directive := regexp.MustCompile(`^%([-+ #0]{0,5})([0-9]{0,2})(\.[0-9]{0,2})?([cdiouxXeEfgGqs%])`)
	t := s.library("string", functions{
		"format": func(l *glua.LState) int { return s.format(l, directive) },
		"upper":  func(l *glua.LState) int { return switchCase(l, 'a', 'z') },
		"lower":  func(l *glua.LState) int { return switchCase(l, 'A', 'Z') },
		"rep": func(l *glua.LState) int {
			text, count := checkString(l, 1), max(toInteger(checkNumber(l, 2)), 0)
			s.reserve(l, float64(len(text))*float64(count))
			return push(l, glua.LString(strings.Repeat(text, int(count))))
		},
		"byte": func(l *glua.LState) int {
			first := optInt(l, 2, 1)
			part := substring(checkString(l, 1), first, optInt(l, 3, first))
			for i := range len(part) {
				l.Push(glua.LNumber(part[i]))
			}
			return len(part)
		},
		"sub": func(l *glua.LState) int {
			return push(l, glua.LString(substring(checkString(l, 1), optInt(l, 2, 1), optInt(l, 3, -1))))
		},
		"find":   func(l *glua.LState) int { return find(l, true) },
		"match":  func(l *glua.LState) int { return find(l, false) },
		"gmatch": gmatch,
		"gfind":  gmatch,
		"gsub":   s.gsub,
	})
	t.RawSetString("__index", glua.LNil)
	coerce(t, "len", "s")
	coerce(t, "reverse", "s")
	before(t, "char", func(l *glua.LState) {
		for i := 1; i <= l.GetTop(); i++ {
			n := checkNumber(l, i)
			if n <= -1 || n >= 256 {
				l.ArgError(i, "invalid value")
			}
			l.Replace(i, glua.LNumber(n))
		}
	})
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

func switchCase(l *glua.LState, first, last byte) int {
	text := []byte(checkString(l, 1))
	for i, c := range text {
		if c >= first && c <= last {
			text[i] ^= 'a' - 'A'
		}
	}
	return push(l, glua.LString(text))
}

func (s *state) format(l *glua.LState, directive *regexp.Regexp) int {
	var parts []string
	for rest, argument := checkString(l, 1), 1; ; {
		start := strings.IndexByte(rest, '%')
		if start < 0 {
			return push(l, s.join(l, append(parts, rest), ""))
		}
		m := directive.FindStringSubmatch(rest[start:min(len(rest), start+16)])
		if m == nil {
			return fail(l, "invalid option '%.2s' to 'format'", rest[start:])
		}
		text := "%"
		if m[4] != "%" {
			argument++
			text = formatArgument(l, argument, m[1], m[2], m[3], m[4])
		}
		parts, rest = append(parts, rest[:start], text), rest[start+len(m[0]):]
	}
}

func formatArgument(l *glua.LState, i int, flags, width, precision, verb string) string {
	var text string
	switch verb {
	case "d", "i":
		return fmt.Sprintf("%"+flags+width+precision+"d", toInteger(checkNumber(l, i)))
	case "o", "u", "x", "X":
		n := checkNumber(l, i)
		unsigned := uint64(toInteger(n))
		if n >= 1<<63 && n < 1<<64 {
			unsigned = uint64(n)
		}
		return fmt.Sprintf("%"+flags+width+precision+strings.Replace(verb, "u", "d", 1), unsigned)
	case "q":
		return `"` + strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", "\\\n", "\r", `\r`, "\x00", `\000`).Replace(checkString(l, i)) + `"`
	case "c":
		text = string([]byte{byte(toInteger(checkNumber(l, i)))})
	case "s":
		if text = checkString(l, i); precision != "" {
			length, _ := strconv.Atoi(precision[1:]) // a point alone means 0
			text = text[:min(len(text), length)]
		}
	default:
		n := checkNumber(l, i)
		if precision == "" {
			precision = ".6"
		}
		if !math.IsInf(n, 0) && !math.IsNaN(n) {
			return fmt.Sprintf("%"+flags+width+precision+verb, n)
		}
		text = formatNumber(n, 1)
	}
	columns, _ := strconv.Atoi(width) // none means 0
	padding := strings.Repeat(" ", max(columns-len(text), 0))
	if strings.Contains(flags, "-") {
		return text + padding
	}
	return padding + text
}
