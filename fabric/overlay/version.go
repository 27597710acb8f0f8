package overlay

// Version is a snapshot of a tree. Later changes copy the nodes that they touch, so it costs nothing to keep.
type Version struct {
	root  *node
	bytes int
}

// Version returns an immutable snapshot of the tree as it is now.
func (t *Tree) Version() Version { return Version{t.picture(), t.bytes} }

// Restore undoes the changes since a version.
func (t *Tree) Restore(v Version) { t.root, t.bytes = v.root, v.bytes }
