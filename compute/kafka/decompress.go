package kafka

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

// errFetchLater leaves the rest of a response for the next fetch.
var errFetchLater = errors.New("enough records are decompressed")

// decompressor limits what a source decompresses between two polls. The client limits only each batch, and a small response
// can hold thousands of them.
type decompressor struct {
	batch kgo.Decompressor
	bytes atomic.Int64 // since the last poll
}

func newDecompressor() (*decompressor, error) {
	// Only a client builds a decompressor with a limit. This one never connects.
	noDial := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	c, err := kgo.NewClient(kgo.MaxDecompressBatchBytes(maxResponseBytes), kgo.DisableClientMetrics(), kgo.Dialer(noDial))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return &decompressor{batch: c.OptValue(kgo.WithDecompressor).(kgo.Decompressor)}, nil
}

// Decompress implements kgo.Decompressor.
func (d *decompressor) Decompress(data []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if d.bytes.Load() >= maxResponseBytes {
		return nil, errFetchLater
	}
	out, err := d.batch.Decompress(data, codec)
	d.bytes.Add(int64(len(out)))
	return out, err
}
