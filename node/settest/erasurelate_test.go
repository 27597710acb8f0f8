package settest

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

func TestRequestThatFailsAfterTheReceiptLeavesNoData(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		arrived, erased := make(chan struct{}), make(chan struct{})
		arrive, answer := sync.OnceFunc(func() { close(arrived) }), sync.OnceFunc(func() { close(erased) })
		receiver := testnet.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			arrive()
			<-erased
			w.WriteHeader(http.StatusNotFound)
		}))
		defer receiver.Close()
		defer answer()
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Functions.Networks = []string{"127.0.0.0/8"} }
		p.Add("fra/a1")
		s := newErasureShop(p, "eu")
		s.await(`POST /streams/visits?global=true {"placement": {"by": "_key"}}`)
		s.await(`PUT /pipelines/mailer {"text": "CREATE STREAM visits (email STRING); CREATE SINK hook WITH (type = 'http', publisher.url = '` +
			receiver.URL + `') (email STRING); INSERT INTO hook SELECT email FROM visits;"}`)
		s.await(`POST /streams/visits/messages [{"key": "eu:ana", "value": {"email": "in-flight"}}, {"key": "eu:bea", "value": {"email": "bystander"}}]`)
		select {
		case <-arrived:
		case <-s.Ctx().Done():
			t.Fatal("no request has arrived")
		}
		s.await(erasureOf("eu:ana"), `"complete":true`)
		answer()
		s.Eventually(func() error { // requests are sent one at a time
			faults, err := s.Try("fra/a1", "shop", "GET /streams/mailer-faults/messages?after=earliest", region.Header+": eu")
			if !strings.Contains(faults.String(), "bystander") {
				return fmt.Errorf("the faults are %s, %v", faults, err)
			}
			return nil
		})
		s.Must(s.checkFiles("", "in-flight", false))
	})
}
