package fabric

// KnowsOverruled reports whether the sequencer can find the retained documents of a collection without a scan.
func KnowsOverruled(f *Fabric, collection string) bool {
	coll, _ := f.Collection(collection)
	_, complete := f.Core().promises.overruled.list(coll.Number)
	return complete
}
