package functions

import (
	"regexp"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/internal/edition"
)

var (
	usesPromises = regexp.MustCompile(`\b(async|await|Promise)\b|\.then\(`)
	passesLocale = regexp.MustCompile(`\bIntl\.[A-Z]|\.toLocale\w+\(\s*[^\s)]|\.localeCompare\(([^(),]|\([^()]*\))*,`)
)

// StrictByDefault reports whether a deployment that leaves it open is Strict.
func StrictByDefault(e edition.Edition, language string) bool {
	return e.Has(edition.StrictFunctions) && language != function.WebAssembly
}

// Warnings names the mistakes that this code could make unnoticed because it is not Strict.
func (d DeployRequest) Warnings() (warnings []string) {
	if d.Strict || d.Language == function.WebAssembly {
		return nil
	}
	if d.matches(usesPromises) {
		warnings = append(warnings, d.Name+" is not strict, so a call succeeds and commits despite an unhandled promise rejection: deploy it with the option strict")
	}
	if d.matches(passesLocale) {
		warnings = append(warnings, d.Name+" is not strict, so it ignores unsupported locales and their options: deploy it with the option strict")
	}
	return warnings
}
