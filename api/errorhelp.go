package api

// WithHelp replaces the next action of the catalogue, for a cause that it does not fit.
func (e *Error) WithHelp(text string) *Error {
	e.help = text
	return e
}
