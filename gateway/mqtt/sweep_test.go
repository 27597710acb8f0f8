package mqtt

import (
	"encoding/binary"
	"strconv"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
)

func TestUnreadableSessionsDoNotStallTheSweep(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		var damaged fabric.Transaction
		at := string(binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixMilli())))
		for i := range 300 {
			name := strconv.Itoa(i)
			damaged.Records = append(damaged.Records, fabric.RecordWrite{Key: "mqtt/h" + name, Data: []byte("{")}, fabric.RecordWrite{Key: "mqtt/e" + at + name, Data: []byte{}})
		}
		_, err := b.fabric.Commit(t.Context(), damaged)
		must(t, err)
		isStored := func() bool {
			v := b.fabric.View()
			defer func() { _ = v.Close() }()
			_, found, err := b.fabric.Streams().Record(v, "mqtt/h"+api.SessionSubscription(b.callAs(rootKey), "old"))
			must(t, err)
			return found
		}
		b.handshake(persistentConnect(5, "old"), "CONNACK 00").disconnect()
		before := isStored()
		<-time.After(2 * time.Hour)
		b.handshake(persistentConnect(5, "new"), "CONNACK 00").disconnect()
		if after := isStored(); !before || after {
			t.Errorf("the session is stored before its expiry: %t, and after it: %t", before, after)
		}
	})
}
