package settest

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/feature"
)

func TestRedisWithAnOlderLocation(t *testing.T) {
	t.Parallel()
	p := newPlanet(t)
	p.add("fra/a1")
	syd := p.define("syd/a1")
	p.fixture.SetFeatureLevel(&syd.config, feature.Redis-1)
	p.start("syd")
	p.call("fra", "_system", `POST /redis/redis0 ["GET","a"]`)
	_, err := p.try("fra", "_system", `POST /redis/redis0 ["SET","a",1]`)
	p.wantError(err, "upgrade")

	p.stop("syd")
	p.fixture.SetFeatureLevel(&syd.config, feature.Current)
	p.start("syd")
	p.eventually(func() error {
		_, err := p.try("fra", "_system", `POST /redis/redis0 ["SET","a",1]`)
		return err
	})
}
