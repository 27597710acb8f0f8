package codec

// Messages of a stream come in batches. A batch holds the messages that one transaction publishes to one stream. The log and the
// stream store a batch as it was published.
//
//	batch    = producer, with its length | uvarint number of its last message, if there is a producer | uvarint messages | messages
//	message  = flags | key | varint event time | varint due time | properties      each only if flags say so
//	         | payload                                                            key, properties and payload with their length
//
// Times are Unix milliseconds.

// Message is one message of a stream.
type Message struct {
	Key        []byte
	EventTime  int64  // 0 means the time of its transaction
	Due        int64  // earliest time of delivery; 0 for none
	Properties []byte // a JSON object of strings; nil for none
	Payload    []byte
	JSON       bool // the payload is JSON text
}

// Producer identifies the publisher of a batch, so that a duplicate can be detected.
type Producer struct {
	Name string // empty for none
	Last uint64 // number of the last message, from 1
}

const (
	messageKey = 1 << iota
	messageEventTime
	messageDue
	messageProperties
	messageJSON
	messageFlagsEnd
)

// AppendMessagesHead begins a batch.
func AppendMessagesHead(dst []byte, p Producer, messages int) []byte {
	dst = AppendBytes(dst, p.Name)
	if p.Name != "" {
		dst = AppendUvarint(dst, p.Last)
	}
	return AppendUvarint(dst, uint64(messages))
}

// AppendMessage appends a message of a batch.
func AppendMessage(dst []byte, m *Message) []byte {
	flagsAt := len(dst)
	dst = append(dst, 0)
	if len(m.Key) > 0 {
		dst[flagsAt] |= messageKey
		dst = AppendBytes(dst, m.Key)
	}
	if m.EventTime != 0 {
		dst[flagsAt] |= messageEventTime
		dst = AppendVarint(dst, m.EventTime)
	}
	if m.Due != 0 {
		dst[flagsAt] |= messageDue
		dst = AppendVarint(dst, m.Due)
	}
	if m.Properties != nil {
		dst[flagsAt] |= messageProperties
		dst = AppendBytes(dst, m.Properties)
	}
	if m.JSON {
		dst[flagsAt] |= messageJSON
	}
	return AppendBytes(dst, m.Payload)
}

// MessageReader reads a batch message by message.
type MessageReader struct {
	Producer Producer
	Unread   int // the number of unread messages
	r        Reader
}

// ReadMessages begins to read a batch.
func ReadMessages(data []byte) MessageReader {
	b := MessageReader{r: NewReader("batch of messages", data)}
	if b.Producer.Name = b.r.String(); b.Producer.Name != "" {
		b.Producer.Last = b.r.Uvarint()
	}
	b.Unread = b.r.Count(2)
	return b
}

// Next reads the next message into m, whose slices point into the batch. It returns false at the end or after a
// failure, which Err reports.
func (b *MessageReader) Next(m *Message) bool {
	if b.Unread == 0 || b.r.err != nil {
		if b.r.err == nil {
			_ = b.r.Done()
		}
		return false
	}
	b.Unread--
	flags := b.r.Byte()
	if flags >= messageFlagsEnd {
		b.r.FailNewer("unknown flags of a message") // reported as a format of a newer version
	}
	*m = Message{JSON: flags&messageJSON != 0}
	if flags&messageKey != 0 {
		m.Key = b.r.Bytes()
	}
	if flags&messageEventTime != 0 {
		m.EventTime = b.r.Varint()
	}
	if flags&messageDue != 0 {
		m.Due = b.r.Varint()
	}
	if flags&messageProperties != 0 {
		m.Properties = b.r.Bytes()
	}
	m.Payload = b.r.Bytes()
	return b.r.err == nil
}

// CheckMessages validates a batch and returns its number of messages and the size of the largest.
func CheckMessages(data []byte) (messages, largest int, err error) {
	b, m := ReadMessages(data), Message{}
	for b.Next(&m) {
		messages++
		largest = max(largest, len(m.Key)+len(m.Properties)+len(m.Payload))
	}
	return messages, largest, b.Err()
}

// Err is the first failure, or nil.
func (b *MessageReader) Err() error { return b.r.err }
