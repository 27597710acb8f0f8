package codec

// AppendHidden appends a copy of a document's record that is marked as removed. It serves readers that skip such records, and cannot be decoded.
func AppendHidden(dst, record []byte) []byte {
	if len(record) == 0 {
		return dst
	}
	return append(append(dst, record[0]&^recordOverruled|recordHidden), record[1:]...)
}
