package codec_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/codec"
)

func TestConflictChangeSample(t *testing.T) {
	t.Parallel()
	const sample = "\x0b\x06orders\x01\x01a\x06record"
	changes, err := codec.DecodeChanges([]byte(sample))
	if err != nil || changes[0].Kind != codec.Conflict || string(changes[0].Data) != "record" || string(codec.AppendChanges(nil, changes)) != sample {
		t.Errorf("got %+v, %v", changes, err)
	}
}
