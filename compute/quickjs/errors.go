package quickjs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Reason says what kind of failure an Error is.
type Reason uint8

// The reasons.
const (
	Thrown  Reason = iota // by the function, or because its code is wrong
	Time                  // it computed for too long
	Gone                  // its caller waits no longer
	Memory                // it needs too much
	TooMuch               // a result, or what the host was given, is too long
	Broken                // the engine itself failed
)

// Error is why a function failed, with the place in its code if that is known.
type Error struct {
	Reason  Reason
	Name    string // of the error's class, as TypeError
	Message string
	Stack   string // the calls that led there, a line each
	Code    string // of a DatabaseError
	Line    int    // from 1; 0 when it is not known
	Column  int
}

// Error is the text with the place.
func (e *Error) Error() string {
	text := e.Message
	if e.Name != "" && e.Name != "Error" && e.Reason == Thrown {
		text = e.Name + ": " + text
	}
	if e.Line > 0 {
		text += fmt.Sprintf(" (line %d, column %d)", e.Line, e.Column)
	}
	return text
}

// describe makes an Error of a value that was thrown.
func (i *Instance) describe(thrown uint32) error {
	t := &i.turn
	stopped, gone := t.stopped, t.caller.Err() != nil
	t.caller, t.stopped, t.most = context.Background(), false, t.most+describingTime
	var found struct{ Name, Message, Stack, Code string }
	i.memory = i.limits.Memory + describingMemory
	text, again, err := i.enter("describe", thrown)
	if i.memory = i.limits.Memory; err == nil && again == 0 {
		err = json.Unmarshal(text, &found)
	}
	e := &Error{Name: found.Name, Message: found.Message, Stack: cleaned(found.Stack), Code: found.Code}
	e.Line, e.Column = place(e.Stack)
	e.Message += advice(e.Message)
	switch {
	case gone:
		e.Reason, e.Message = Gone, "the function was stopped, as its caller waits no longer"
	case stopped:
		e.Reason, e.Message = Time, fmt.Sprintf("the function was stopped: it computed for more than %s", i.limits.Time)
	case err != nil || found.Name == "" || found.Name == "InternalError" && found.Message == "out of memory":
		e.Reason, e.Message = Memory, fmt.Sprintf("the function needs more than %d MiB of memory", i.limits.Memory>>20)
	}
	i.broken = i.broken || e.Reason != Thrown
	return e
}

var missingPattern = regexp.MustCompile(`^'(\w+)' is not defined$`)

// advice says what there is in place of something that other environments have and functions do not.
func advice(message string) string {
	const oneFile = ": a function is one file; bundle it with what it needs, for example with esbuild --bundle --format=esm"
	if strings.HasPrefix(message, "could not load module ") {
		return oneFile
	}
	missing := missingPattern.FindStringSubmatch(message)
	if missing == nil {
		return ""
	}
	switch missing[1] {
	case "fetch", "XMLHttpRequest":
		return ": db.request(url, {method, headers, body, reply}) sends a request after the commit, to hosts that the deployment grants"
	case "setTimeout", "setInterval":
		return ": timers.after(milliseconds, value) calls the function later, as in export default function (event, db, { timers })"
	case "require":
		return oneFile
	case "db":
		return ": it is the second argument, as in export default function (event, db)"
	case "kv", "secrets", "timers", "trigger", "caller":
		return ": it is in the third argument, as in export default function (event, db, { " + missing[1] + " })"
	}
	return ""
}

// failed is an error of the engine itself. It does not go on.
func (i *Instance) failed(err error) error {
	i.broken = true
	if own := (*Error)(nil); errors.As(err, &own) {
		return err
	}
	first, _, _ := strings.Cut(err.Error(), "\n")
	return &Error{Reason: Broken, Message: "the JavaScript engine failed: " + first}
}

// cleaned takes the calls of the prelude out of a stack.
func cleaned(stack string) string {
	var out []string
	for line := range strings.Lines(stack) {
		if line = strings.TrimSpace(line); line != "" && !strings.Contains(line, "(selvedge:") && !strings.HasSuffix(line, "(native)") {
			out = append(out, line)
		}
	}
	return strings.Join(out, "\n")
}

var placePattern = regexp.MustCompile(`:(\d+):(\d+)\)?$`)

// place reads the first place of a stack.
func place(stack string) (line, column int) {
	for one := range strings.Lines(stack) {
		if found := placePattern.FindStringSubmatch(strings.TrimSpace(one)); found != nil {
			line, _ = strconv.Atoi(found[1])
			column, _ = strconv.Atoi(found[2])
			return line, column
		}
	}
	return 0, 0
}
