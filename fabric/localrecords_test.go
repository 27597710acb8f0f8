package fabric_test

import (
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
)

// A hold is a local record that, like a consumer offset, keeps expired messages from a batch number on, for at most twice the
// retention. Installing a snapshot renumbers the batches, so a hold also names the epoch of its number, Streams.NumberingEpoch. In
// the first case both holds are current, and batches 2 and 3 stay. In the second, one hold is from another epoch, so all
// batches stay.
func TestHoldsKeepMessages(t *testing.T) {
	t.Parallel()
	for numbering, kept := range [][]string{{"2:b", "3:c"}, {"1:a", "2:b", "3:c"}} {
		r := newReplica(t, "r", 1)
		r.found() // creates the fabric
		r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{Retention: time.Hour}}, nil))
		for _, payload := range []string{"a", "b", "c"} {
			r.publish("s", payload)
		}
		v := r.core.NewView(r.wall)
		t.Cleanup(func() { _ = v.Close() })
		in, _ := v.Collection("s")
		identity, current := in.Identity().Text(), r.core.Streams().NumberingEpoch(in)
		if _, err := r.try(fabric.Transaction{Records: []fabric.RecordWrite{
			{Key: fabric.HoldKey(identity, current, 2, "slow"), Data: []byte{}},
			{Key: fabric.HoldKey(identity, current+uint32(numbering), 4, "fast"), Data: []byte{}},
			{Key: fabric.HoldKey(identity+"0", current, 1, "of another stream"), Data: []byte{}},
		}}); err != nil {
			t.Fatal(err)
		}
		r.seal() // ends the group commit
		r.sync()
		for i, want := range [][]string{kept, nil} {
			r.wall = wallBase + (time.Duration(i+1)*time.Hour + 10*time.Minute).Milliseconds()
			r.renew()
			r.learn([]*replica{r}) // advances the watermark, and marks the writes as fully replicated
			r.upkeep()
			v := r.core.NewView(r.wall)
			t.Cleanup(func() { _ = v.Close() })
			if got := readStream(t, v, "s", 0); !slices.Equal(got, want) {
				t.Errorf("after %d hours there are %q, want %q", i+1, got, want)
			}
		}
	}
}
