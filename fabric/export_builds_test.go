package fabric

// FirstExpiry returns the deadline until which an idle fabric would wait.
func FirstExpiry(c *Core) (int64, error) { return firstExpiry(c) }

// Builds returns the number of index builds whose state is in memory.
func Builds(c *Core) int { return len(c.filling) }

// SequenceInOrder prepares schema changes under the sequencing lock, and adds them to the open group.
func SequenceInOrder(c *Core, wallMs int64, changes ...SchemaChange) error {
	for _, change := range changes {
		p, err := c.prepareSchema(change, wallMs, true)
		if err == nil {
			_, err = c.Sequence(p, wallMs)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
