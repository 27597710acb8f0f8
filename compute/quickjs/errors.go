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

// Reason classifies an Error.
type Reason uint8

// The reasons.
const (
	Thrown   Reason = iota // the function threw, or its code is invalid
	Time                   // it exceeded its time limit
	Canceled               // its caller stopped waiting
	Memory                 // it exceeded its memory limit
	TooLarge               // a result or an argument of a host call is too long
	Broken                 // the engine itself failed
)

// Error is the failure of a function, with its source position if that is known.
type Error struct {
	Reason  Reason
	Name    string // the error's class, such as TypeError
	Message string
	Stack   string // one frame per line
	Code    string // the error code, if it is a DatabaseError
	MovedTo string // with the code subject-moved: the new name of a data subject (a person) whose rows have moved to another region
	File    string // the source file of Line in a bundle
	Line    int    // 1-based; 0 if unknown
	Column  int
	Reply   *Reply // nil unless it is a FunctionError

	InModules bool `json:",omitempty"` // it happened while the shared modules were loading
}

// Reply is what a FunctionError tells the caller besides its message. A function throws that JavaScript class to choose its error reply.
type Reply struct {
	Status int
	Code   string
	Data   string // JSON
}

// Error returns the message and the position.
func (e *Error) Error() string {
	text := e.Message
	if e.Name != "" && e.Name != "Error" && e.Reason == Thrown {
		text = e.Name + ": " + text
	}
	if e.Line > 0 && e.File != "" {
		text += fmt.Sprintf(" (%s, line %d, column %d)", e.File, e.Line, e.Column)
	} else if e.Line > 0 {
		text += fmt.Sprintf(" (line %d, column %d)", e.Line, e.Column)
	}
	return text
}

// errorFromThrown converts a thrown value to an Error.
func (i *Instance) errorFromThrown(thrown uint32) error {
	t := &i.current
	stopped, canceled := t.stopped, t.callerCtx.Err() != nil
	t.callerCtx, t.stopped, t.limit = context.Background(), false, t.limit+describeExtraTime
	var found struct {
		Name, Message, Stack, Code, MovedTo string
		Reply                               *Reply
	}
	i.memory = i.limits.Memory + describeExtraMemory
	text, rethrown, err := i.callPrelude("describe", thrown)
	if i.memory = i.limits.Memory; err == nil && rethrown == 0 {
		err = json.Unmarshal(text, &found)
	}
	e := &Error{Name: found.Name, Message: found.Message, Stack: withoutPrelude(found.Stack), Code: found.Code, MovedTo: found.MovedTo}
	e.Line, e.Column = firstPosition(e.Stack)
	e.Message += missingGlobalHint(e.Message)
	switch {
	case canceled:
		e.Reason, e.Message = Canceled, "the function was stopped, because its caller stopped waiting"
	case stopped:
		e.Reason, e.Message = Time, fmt.Sprintf("the function was stopped: it computed for more than %s", i.limits.Time)
	case err != nil || found.Name == "" || found.Name == "InternalError" && found.Message == "out of memory":
		e.Reason, e.Message = Memory, fmt.Sprintf("the function needs more than %d MiB of memory", i.limits.Memory>>20)
	default:
		e.Reply = found.Reply
	}
	i.broken = i.broken || e.Reason != Thrown
	return e
}

var missingPattern = regexp.MustCompile(`^'(\w+)' is not defined$`)

// missingGlobalHint suggests the replacement for a global that other runtimes have and functions lack.
func missingGlobalHint(message string) string {
	const oneFile = ": a function is one file; selvedge fn deploy bundles it with what it imports"
	if strings.HasPrefix(message, "could not load module ") {
		return oneFile
	}
	if strings.HasPrefix(message, "db has no transaction:") {
		return "; the whole call is one transaction, unless the function is deployed with action"
	}
	missing := missingPattern.FindStringSubmatch(message)
	if missing == nil {
		return ""
	}
	switch missing[1] {
	case "fetch", "XMLHttpRequest":
		return ": db.request(url, {method, headers, body, reply}) sends a request after the commit, to hosts that the deployment grants; deploy with action to await fetch"
	case "setTimeout", "setInterval":
		return ": timers.after(milliseconds, value) calls the function later, as in export default function (event, db, { timers }); deploy with action to use " + missing[1]
	case "WebAssembly":
		return ": use the JavaScript build of the package, or deploy the module as a WebAssembly function"
	case "require":
		return oneFile
	case "db":
		return ": it is the second argument, as in export default function (event, db)"
	case "kv", "secrets", "passwords", "timers", "trigger", "caller", "visitor":
		return ": it is in the third argument, as in export default function (event, db, { " + missing[1] + " })"
	}
	return ""
}

// markBroken marks the instance broken and wraps an error of the engine.
func (i *Instance) markBroken(err error) error {
	i.broken = true
	if engineErr := (*Error)(nil); errors.As(err, &engineErr) {
		return err
	}
	first, _, _ := strings.Cut(err.Error(), "\n")
	return &Error{Reason: Broken, Message: "the JavaScript engine failed: " + first}
}

// withoutPrelude removes the frames of prelude.js, which runs before the function, from a stack trace.
func withoutPrelude(stack string) string {
	var out []string
	for line := range strings.Lines(stack) {
		if line = strings.TrimSpace(line); line != "" && !strings.Contains(line, "(selvedge:") && !strings.HasSuffix(line, "(native)") {
			out = append(out, line)
		}
	}
	return strings.Join(out, "\n")
}

var positionPattern = regexp.MustCompile(`:(\d+):(\d+)\)?$`)

// firstPosition returns the first source position in a stack trace.
func firstPosition(stack string) (line, column int) {
	for frame := range strings.Lines(stack) {
		if found := positionPattern.FindStringSubmatch(strings.TrimSpace(frame)); found != nil {
			line, _ = strconv.Atoi(found[1])
			column, _ = strconv.Atoi(found[2])
			return line, column
		}
	}
	return 0, 0
}
