package rowfile

// open dispatches an input to the reader for its format, which sets r.source and r.detected. The reader of an archive or a
// compressed file calls open again with the content.
func (r *Reader) open(in Input, o Options) error {
	head, err := in.peek()
	if err != nil {
		return err
	}
	if isBinary, err := r.openBinary(head, in, o); isBinary {
		return err
	}
	if err := nonTableError(head); err != nil {
		return err
	}
	// A layout is the delimiter and the column types that an export saved for its CSV file. With one, nothing is inferred.
	if usesLayout(in, o) {
		return r.openLayout(in, o)
	}
	return r.openText(in, o)
}
