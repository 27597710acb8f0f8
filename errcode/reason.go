package errcode

// Reason tells apart the causes that share a Code, so that no program has to read a message. Most errors have none.
type Reason string

// The reasons. Replies have them in errorReason.
const (
	// ReasonNoStream is a CollectionNotFound whose name was meant for a stream.
	ReasonNoStream Reason = "stream-not-found"
	// ReasonNoVersion is a FunctionNotFound for a function that exists, but lacks the version.
	ReasonNoVersion Reason = "version-not-found"
	// ReasonNotUndone is a FunctionFailed of an action, whose finished transactions and requests stay.
	ReasonNotUndone Reason = "not-undone"
	// ReasonVersionUnknown is an UpgradeNeeded because a location has not been heard. It may be up to date.
	ReasonVersionUnknown Reason = "version-unknown"
	// ReasonStoredBytes is a TenantLimit that only removing data ends.
	ReasonStoredBytes Reason = "stored-bytes"
	// ReasonFileGone is a BadDocument whose _files names content that is no longer stored.
	ReasonFileGone Reason = "file-gone"
	// ReasonModuleFailed is a refused deployment whose shared modules fail while they load.
	ReasonModuleFailed Reason = "module-failed"
	// ReasonModuleLimit is a refused deployment whose shared modules are too many or too large.
	ReasonModuleLimit Reason = "module-limit"
	// ReasonImportOption is a BadFile that other options of the import may correct.
	ReasonImportOption Reason = "import-option"
	// ReasonErasure is a CursorNotFound, JobNotFound or RegionUnreachable for a result that an erasure has ended.
	ReasonErasure Reason = "erasure"
	// ReasonEvicted is a ReadOnly of a location that answers no reads either, because it has yet to rejoin after an eviction.
	ReasonEvicted Reason = "evicted"
)

// WithReason sets the reason. It changes and returns e.
func (e *Error) WithReason(r Reason) *Error {
	e.Reason = r
	return e
}

// NoStream returns the error for a stream that does not exist.
func NoStream(name string) *Error {
	return Fail(CollectionNotFound, "there is no stream %s", Quote(name)).WithReason(ReasonNoStream)
}
