package fabric

// txKey is what an interactive or salvaged transaction adds to its idempotency record.
type txKey struct {
	once    string   // see Tx.Once
	asked   uint64   // see Tx.StandFor
	carried [][]byte // the records of the clients whose requests a Recommit commits again
	item    string   // the ItemKey of such a request, if it is an item of a bulk request
}

// Once makes the commit store an idempotency record without results, which Fabric.Repeated finds. If the key has a record
// already, the commit fails with Conflict.
func (t *Tx) Once(key string) { t.key.once = key }

// HasWrites reports whether the transaction has written a document, a point or a message.
func (t *Tx) HasWrites() bool {
	var request Transaction
	t.streams.into(&request)
	return len(t.written)+len(t.points)+len(request.Messages) > 0
}

// StandFor names the request that the transaction carries out, so that RepeatedRequest can tell a repeat from another request with the
// same idempotency key.
func (t *Tx) StandFor(request *Transaction) { t.key.asked = request.request() }

// Repeated returns the receipt of an interactive transaction that was committed under an idempotency key.
func (f *Fabric) Repeated(key string) (done Receipt, before bool, err error) {
	return f.repeated(&Transaction{Idempotency: key, interactive: true})
}

// RepeatedRequest is Repeated for a transaction that stood for a request. Another request fails with IdempotencyReused.
func (f *Fabric) RepeatedRequest(request *Transaction) (done Receipt, before bool, err error) {
	return f.repeated(&Transaction{Idempotency: request.Idempotency, interactive: true, key: txKey{asked: request.request()}})
}

func (f *Fabric) repeated(t *Transaction) (done Receipt, before bool, err error) {
	core := f.Core()
	p := core.begin(f.cfg.Env.Clock.WallMs(), false)
	if before, err = core.replayed(p, t); before {
		done = *p.replay
	}
	return done, before, err
}

// Placeholder returns the text that stands for the commit's stamp in the revisions of the transaction's writes.
func (t *Tx) Placeholder() string { return t.marker }
