package codec

// Whether a document is visible normally follows from its own writes. A foreign key can override ("overrule") that, when one
// location removes a document while another adds a reference to it. In a record's first byte, recordHidden is the effective
// visibility, and recordOverruled says that it is the opposite of the document's own state.

// RecordRetained reports whether the document is removed, but shown because others refer to it.
func RecordRetained(record []byte) bool {
	return len(record) > 0 && record[0]&(recordHidden|recordOverruled) == recordOverruled
}

// RecordOrphaned reports whether the document exists, but is hidden because the document that it refers to is not
// visible.
func RecordOrphaned(record []byte) bool {
	return len(record) > 0 && record[0]&(recordHidden|recordOverruled) == recordHidden|recordOverruled
}

// Overrule changes a record that AppendDocument wrote, in place: a removed document becomes a retained one, an existing one an
// orphaned one. A second call undoes it.
func Overrule(record []byte) { record[0] ^= recordHidden | recordOverruled }

// removed reports whether the document's own state, without any override, is "removed".
func removed(head byte) bool { return (head&recordHidden != 0) != (head&recordOverruled != 0) }
