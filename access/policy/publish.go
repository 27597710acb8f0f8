package policy

// WritesAll reports whether the caller may write without a condition on rows or fields. It does not need the right to read.
func (c *Collection) WritesAll() bool { return c.right.Has(Write) && c.changesAll }
