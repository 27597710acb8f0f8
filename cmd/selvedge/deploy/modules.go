package deploy

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/client"
)

// maxWholeBytes is the default limit of a request. Bundling stops there, so that the cause of a fallback is not hidden by a 413 minutes later.
const maxWholeBytes = 64 << 20

// The reasons for which a location refuses shared modules.
const (
	reasonModuleFailed = "module-failed" // the fault may be in a part that a whole bundle leaves out
	reasonModuleLimit  = "module-limit"
)

// moduleReason returns the reason of a problem or an error. Version 0.4.0 sends none, so its texts, which no longer change, stand in for them.
func moduleReason(reason, message string) string {
	switch {
	case reason != "":
		return reason
	case strings.Contains(message, "while loading the shared modules"):
		return reasonModuleFailed
	case strings.Contains(message, "shared modules"), strings.Contains(message, `unknown member "modules"`): // the latter is of earlier versions
		return reasonModuleLimit
	}
	return ""
}

// fallBackToWholeBundles reports whether a request is worth repeating, after it has put the imports of functions into their bundles.
// It takes the error of the request, or the problems of a diff. A module that does not load concerns only the functions that use it.
func (d *Deployment) fallBackToWholeBundles(refusal error, problems ...client.ApplicationProblem) bool {
	if refusal == nil && len(problems) == 0 || d.project == nil || isPeerVersionUnknown(refusal) {
		return false
	}
	names, subject, cause, limit := d.project.FunctionsWithModules(), "each function", "", maxWholeBytes
	if client.StatusOf(refusal) == http.StatusRequestEntityTooLarge {
		cause = "the project is too large with the unused parts of its packages"
	}
	if e, ok := errors.AsType[*client.Error](refusal); ok {
		problems = append(problems, client.ApplicationProblem{Message: e.Message, Reason: e.Reason})
	}
	var failed []string
	for _, problem := range problems {
		switch reason := moduleReason(problem.Reason, problem.Message); {
		case reason == reasonModuleLimit:
			cause, limit = d.describe(problem), math.MaxInt
		case reason == reasonModuleFailed && len(problem.Path) > 1:
			cause, failed = d.describe(problem), append(failed, problem.Path[1])
		}
	}
	if len(failed) > 0 {
		subject = "a function whose modules fail"
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(failed, name) })
	}
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(d.wholeBundles, name) })
	if cause == "" || len(names) == 0 {
		return false
	}
	fmt.Fprintf(d.target.Messages, "warning: %s gets its own copy of its packages: %s\n", subject, cause)
	d.wholeBundles = append(d.wholeBundles, names...)
	definition, err := d.project.WithWholeBundles(d.request.Definition, names, limit)
	if err != nil {
		fmt.Fprintln(d.target.Messages, "warning: the functions cannot be bundled with their packages:", err)
		return false
	}
	d.request.Definition = definition
	return true
}

// describe returns the message of a problem with its position in the project, if it has one.
func (d *Deployment) describe(problem client.ApplicationProblem) string {
	if len(problem.Path) == 0 {
		return problem.Message
	}
	return d.project.Locate(problem.Path, problem.Message).String()
}

// fallBackAfterApply is fallBackToWholeBundles for the error of an apply, which names only some of the functions. A diff lists all.
func (d *Deployment) fallBackAfterApply(ctx context.Context, refusal error) bool {
	if e, ok := errors.AsType[*client.Error](refusal); !ok || moduleReason(e.Reason, e.Message) != reasonModuleFailed {
		return d.fallBackToWholeBundles(refusal)
	}
	_, err := d.Diff(ctx)
	return err == nil
}
