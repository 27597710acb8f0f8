package operation

// Retry says what happens if a client sends a request again because it got no reply. The zero value is invalid.
type Retry string

// The retry classes.
const (
	// Safe operations read, or set a state: two requests leave what the second alone would. The second may be refused because its work is
	// done, as with "exists" or "not found".
	Safe Retry = "safe"
	// Keyed operations take effect once for each idempotency key, and a repeat gets the first reply.
	Keyed Retry = "keyed"
	// Unsafe operations take effect again. They store nothing with which a key could commit.
	Unsafe Retry = "unsafe"
)

// RetryAdvice says whether a request with an unknown outcome may be sent again unchanged, and explains that to its client.
func (s *Spec) RetryAdvice(hasKey, inTransaction bool) (repeatable bool, advice string) {
	switch {
	case s.ReadOnly():
		return true, "Repeat the request."
	case s.Retry == Safe:
		return true, "Repeat the request: that has no second effect. If the first has created or removed something, the repeat may be refused for that reason."
	case s.Retry != Keyed:
		return false, "The request may have taken effect, and a repeat would take effect again."
	case inTransaction && s.Transaction == TxJoined:
		return false, "Abort the transaction and begin it again."
	case hasKey && s.Resumable:
		return true, "Repeat the request at this location with the same `Idempotency-Key`, within ten minutes: if it has not finished it runs again, also over what was written since."
	case hasKey:
		return true, "Repeat the request at this location with the same `Idempotency-Key`, within ten minutes: it takes effect only once."
	}
	return false, "The request may have taken effect, and it had no `Idempotency-Key`, so a repeat could write twice. Check its effect first."
}
