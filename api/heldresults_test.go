package api

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/internal/purgewatch"
	"github.com/selvedge-db/selvedge/api/regionfeed"
)

func TestLastPurgeOfVersion1(t *testing.T) {
	t.Parallel()
	type answer struct {
		Member  string
		At, Ago int64
	}
	data, err := regionfeed.Encode(struct{ LastPurge answer }{answer{"fra", 60e9, 1e9}})
	var reply sourceReply
	if err != nil || regionfeed.Decode(data, &reply) != nil || reply.LastPurge != (purgewatch.Answer{Member: "fra", At: time.Minute, Ago: time.Second}) {
		t.Errorf("%+v, %v", reply, err)
	}
	data, err = regionfeed.Encode(struct{ LastPurge bool }{true})
	var request sourceRequest
	if err != nil || regionfeed.Decode(data, &request) != nil || !request.LastPurge {
		t.Errorf("%+v, %v", request, err)
	}
}
