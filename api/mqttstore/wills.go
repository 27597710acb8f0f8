package mqttstore

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Will is the message that is due for a client if its connection ends abnormally. It is stored for as long as the connection lasts, so
// that a crash of the location cannot lose it.
type Will struct {
	Client      string          `json:"client"`
	Bearer      string          `json:"bearer"` // access.Identity.Bearer
	Standing    access.Standing `json:"standing,omitzero"`
	Chain       []byte          `json:"chain,omitempty"` // a client certificate, in place of Standing
	SignedInAt  int64           `json:"signedIn"`        // Unix milliseconds
	ConnectedAt int64           `json:"connected"`       // see package clientregistry

	Delay  uint32 `json:"delay,omitempty"`  // seconds
	Expiry uint32 `json:"expiry,omitempty"` // of the message, in seconds

	// Region is set if the topic is in a placed or sharded stream. Of the message, the record then has only Stream; see regionwills.go.
	Region string `json:"region,omitempty"`
	// PublishedAt is the member of Region that may have published the will. No other may do so.
	PublishedAt string `json:"publishedAt,omitempty"`

	WillMessage
}

// WillMessage is the message of a will.
type WillMessage struct {
	Stream     string          `json:"stream"`
	Key        string          `json:"key"`
	Payload    []byte          `json:"payload"`
	JSON       bool            `json:"json,omitempty"`
	Properties json.RawMessage `json:"properties"`
	QoS        byte            `json:"qos,omitempty"`
	Retain     bool            `json:"retain,omitempty"`
	Tag        uint64          `json:"tag,omitempty"` // api.MessageTag.Client
}

// WillMessageOf is the inverse of WillMessage.Publication.
func WillMessageOf(p *api.Publication) WillMessage {
	return WillMessage{Stream: p.Stream, Key: p.Key, Payload: p.Payload, JSON: p.JSON, Properties: value.AppendJSON(nil, p.Properties), QoS: p.Tag.QoS,
		Retain: p.Retain, Tag: p.Tag.Client}
}

// Publication returns the message to publish.
func (m *WillMessage) Publication() api.Publication {
	p := api.Publication{Stream: m.Stream, Retain: m.Retain, StreamMessage: api.StreamMessage{Key: m.Key, Payload: m.Payload, JSON: m.JSON,
		Tag: api.MessageTag{MQTT: true, QoS: m.QoS, Retain: m.Retain, Client: m.Tag}}}
	p.Properties, _ = value.Parse(m.Properties, value.DefaultLimits) // WillMessageOf has encoded them
	return p
}

// ForWills returns a store for the wills of a fabric alone. It may be in use beside the one of New.
func ForWills(cfg *Config, c *api.Call) *Store {
	return &Store{service: cfg.Service, fabric: c.Fabric}
}

// HasCaughtUp reports whether this location has what the others have written up to a time, in Unix milliseconds.
func (s *Store) HasCaughtUp(ms int64) bool {
	_, members := s.fabric.Membership()
	return len(members.Remaining()) < 2 || s.fabric.Watermark().Millis() >= ms
}

// IsClosed reports whether the fabric was closed, so that no write of this store can succeed any more.
func (s *Store) IsClosed() bool { return fabric.CodeOf(s.fabric.WritesRefused()) == fabric.Closed }

// willsOf returns the prefix of the keys of a client's wills.
func willsOf(bearer, client string) string {
	sum := sha256.Sum256([]byte(bearer + "\x00" + client))
	return willPrefix + hex.EncodeToString(sum[:16])
}

// WillKey returns the key for the will of a connection. connection must differ between the connections of a client.
func WillKey(c *api.Call, client, connection string) string {
	return willsOf(c.Identity.Bearer(), client) + connection
}

// ReplaceWill deletes the wills of the earlier connections of a client, and stores w under a key of WillKey unless it is nil.
func (s *Store) ReplaceWill(c *api.Call, client, key string, w *Will) error {
	var batch writeBatch
	if w != nil && (s.erased == nil || !s.erased(w.Key)) {
		var err error
		if w.Client, w.Bearer = client, c.Identity.Bearer(); w.Chain == nil {
			if w.Standing, err = access.StandingOf(s.service.Access(), c.Identity); err != nil {
				return api.AsError(err)
			}
		}
		batch.records = s.willWrites(key, w)
	}
	earlier, err := s.keysWith(willsOf(c.Identity.Bearer(), client))
	if err != nil {
		return err
	}
	for _, other := range earlier {
		if other != key {
			batch.records = append(batch.records, s.WillRemoval(other)...)
		}
	}
	return s.commit(&batch)
}

// PutWill stores a new state of a will that ReplaceWill has completed.
func (s *Store) PutWill(key string, w *Will) error {
	return s.commit(&writeBatch{records: s.willWrites(key, w)})
}

// WillRemoval returns the writes that delete a will, for the transaction that publishes it.
func (s *Store) WillRemoval(key string) []Record { return s.willWrites(key, nil) }

// willWrites returns the writes that store a will, or delete it for nil. They list the copies that become unused.
func (s *Store) willWrites(key string, w *Will) []Record {
	writes, next := []Record{{Key: key}}, Will{}
	if w != nil {
		if next = *w; next.Region != "" {
			next.WillMessage = WillMessage{Stream: w.Stream}
		}
		writes[0].Data, _ = json.Marshal(&next) // texts, numbers and encoded JSON cannot fail
	}
	if old, _ := s.Will(key); old != nil && old.Region != "" && old.Region != next.Region { // an unreadable record must not prevent its removal
		writes = append(writes, Record{Key: endedWillKey(old.Region, key), Data: []byte{}})
	}
	return writes
}

// Wills returns the keys of all stored wills.
func (s *Store) Wills() ([]string, error) { return s.keysWith(willPrefix) }

func (s *Store) keysWith(prefix string) (keys []string, err error) {
	v := s.fabric.View()
	defer closeView(v)
	err = s.fabric.Streams().EachRecordKey(v, prefix, prefix+"\xff", func(key string) bool {
		keys = append(keys, key)
		return true
	})
	return keys, translate(err)
}

// Will returns a stored will, or nil if it was removed or erased.
func (s *Store) Will(key string) (*Will, error) {
	data, err := s.read(key)
	if err != nil || len(data) == 0 {
		return nil, err
	}
	w := new(Will)
	if err := json.Unmarshal(data, w); err != nil {
		return nil, fmt.Errorf("reading the will of an MQTT client: %w", err)
	}
	return w, nil
}

// AuthorizationOf returns a header with which the client of a will without a Chain passes the ordinary checks of a request. It fails if
// the client's password or key was changed or removed.
func (s *Store) AuthorizationOf(w *Will) (string, error) {
	header, err := w.Standing.Authorization(s.service.Access())
	if err != nil {
		return "", api.AsError(err)
	}
	return header, nil
}

// RemoveWill deletes a will.
func (s *Store) RemoveWill(key string) error {
	if !s.mayHave(key) { // its publication has removed it
		return nil
	}
	return s.commit(&writeBatch{records: s.WillRemoval(key)})
}

// mayHave reports whether a record exists, or cannot be read.
func (s *Store) mayHave(key string) bool {
	v := s.fabric.View()
	defer closeView(v)
	_, found, err := s.fabric.Streams().Record(v, key)
	return found || err != nil
}

// eraseWill empties the record of a will whose topic belongs to an erased subject.
func eraseWill(data []byte, subjects *fabric.SubjectSet) ([]byte, error) {
	if len(data) == 0 {
		return data, nil
	}
	var w Will
	if err := json.Unmarshal(data, &w); err != nil || !keysOf(subjects)(w.Key) {
		return data, err
	}
	return []byte{}, nil
}
