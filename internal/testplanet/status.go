package testplanet

// StatusError is a reply with a status from 300 on.
type StatusError struct {
	Status int
	text   string
}

func (e *StatusError) Error() string { return e.text }
