package rowfile

// open hands an input to the reader of its kind. A container calls open again with what it holds, and a format with types of
// its own sets r.source and r.detected.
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
	if usesLayout(in, o) {
		return r.openLayout(in, o)
	}
	return r.openText(in, o)
}
