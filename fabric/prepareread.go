package fabric

import (
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// document finds or reads a document of the transaction. One whose key was just generated is absent.
func (c *Core) document(p *Prepared, collection *schema.Collection, key string, generated bool) (*writing, error) {
	dkey := c.keys.Document(make([]byte, 0, 10+len(key)), collection.Number, key)
	if d := p.find(dkey); d != nil {
		return d, nil
	}
	d := &writing{collection: collection, key: key, dkey: dkey}
	var old []byte
	if found := p.found(dkey); found != nil {
		old, d.oldValue, d.parsed = found.old, found.oldValue, found.parsed
	} else if (!generated || collection.Keys.Type == schema.NumberedKeys) && !p.absent.has(collection, key) { // other generated keys are too random to be there
		var err error
		if old, err = c.get(p, dkey); err != nil {
			return nil, err
		}
	}
	if err := c.present(p, d, old); err != nil {
		return nil, err
	}
	p.Reads = append(p.Reads, guard(dkey))
	p.docs = append(p.docs, d)
	if p.byKey != nil {
		p.byKey[string(dkey)] = d
	}
	return d, nil
}

// found is a document as an interactive transaction found it.
func (p *Prepared) found(dkey []byte) *writing {
	if p.known == nil {
		return nil
	}
	return p.known.find(dkey)
}

// indexFrom is the number of documents from which a transaction looks them up by a map.
const indexFrom = 8

// find returns the document with this store key when the transaction has read it already.
func (p *Prepared) find(dkey []byte) *writing {
	if p.byKey != nil {
		return p.byKey[string(dkey)]
	}
	for _, d := range p.docs {
		if string(d.dkey) == string(dkey) {
			return d
		}
	}
	if len(p.docs) == indexFrom {
		p.byKey = make(map[string]*writing, 2*indexFrom)
		for _, d := range p.docs {
			p.byKey[string(d.dkey)] = d
		}
	}
	return nil
}

// present fills in what the document is now.
func (c *Core) present(p *Prepared, d *writing, old []byte) error {
	d.old, d.oldExpiry = old, index.Never
	if old == nil {
		return nil
	}
	if d.stored = !codec.RecordHidden(old); !d.stored {
		return nil
	}
	if p.reader != nil && !p.eager {
		// A parsed document can take far more memory than its text, so an open transaction leaves that to its commit.
		d.oldValue = value.Lazy(codec.RecordText(old))
	} else if !d.parsed {
		if err := d.parseOld(); err != nil {
			return err
		}
	}
	v := d.oldValue
	d.value = v
	d.existed = true
	if d.collection.Expiring() {
		d.oldExpiry = index.ExpiresAt(d.collection, v)
		switch {
		case d.oldExpiry <= p.judgedMs:
			d.existed = false
			p.ExpiredSince = max(p.ExpiredSince, d.oldExpiry)
		case d.oldExpiry != index.Never && (p.AliveUntil == 0 || d.oldExpiry < p.AliveUntil):
			p.AliveUntil = d.oldExpiry
		}
	}
	d.exists = d.existed
	return nil
}

func (d *writing) parseOld() (err error) {
	if codec.RecordOfKey(d.old) { // it is flat, and seldom read
		d.oldValue, d.parsed = value.LazyObject(codec.RecordText(d.old)), true
		return nil
	}
	if d.oldValue, err = value.Parse(codec.RecordText(d.old), storedLimits); err != nil {
		return corrupt(d.dkey, err)
	}
	d.parsed = true
	return nil
}

// decodeOld is Core.decode of the stored record. It does not parse a document at rest a second time.
func (d *writing) decodeOld(c *Core, state *published) (*crdt.Document, error) {
	if !d.parsed || !codec.RecordUniform(d.old) || d.oldValue.Kind() != value.KindObject {
		return c.decode(d.old, d.collection, state)
	}
	touched, _ := codec.RecordRev(d.old)
	doc := crdt.Uniform(d.oldValue, touched)
	doc.Fold(state.foldable(d.collection), d.collection.CRDT)
	return doc, nil
}
