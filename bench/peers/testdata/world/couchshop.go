package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/selvedge-db/selvedge/bench/world"
)

var (
	errConflict = errors.New("conflict")
	errMissing  = errors.New("not found")
)

// couchShop lets each city write only its own tally of a product. Updates of a shared document would be conflicts, of which one wins.
type couchShop struct {
	client *http.Client
	url    string
	city   int
}

// couchDocument is a product or a tally.
type couchDocument struct {
	ID          string `json:"_id"`
	Rev         string `json:"_rev,omitempty"`
	Description string `json:"description,omitempty"`
	Stock       int    `json:"stock,omitempty"`
	Likes       int    `json:"likes,omitempty"`
	Sold        int    `json:"sold,omitempty"`
}

// tallyKey sorts after the product's key, so that one range has the product and its tallies.
func tallyKey(product, city int) string { return fmt.Sprintf("%s-%d", productKey(product), city) }

func (s couchShop) call(ctx context.Context, method, path string, body, reply any) (err error) {
	var text []byte
	if body != nil {
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, s.url+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := s.client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	text, err = io.ReadAll(response.Body)
	switch {
	case response.StatusCode == http.StatusConflict:
		return errConflict
	case response.StatusCode == http.StatusNotFound:
		return errMissing
	case response.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	case err != nil || reply == nil:
		return err
	}
	return json.Unmarshal(text, reply)
}

// read returns the sums of a product, and this city's tally.
func (s couchShop) read(ctx context.Context, product int) (p world.Product, own couchDocument, err error) {
	query := url.Values{"include_docs": {"true"}, "startkey": {`"` + productKey(product) + `"`}, "endkey": {`"` + tallyKey(product, world.Cities) + `"`}}
	var reply struct{ Rows []struct{ Doc couchDocument } }
	err = s.call(ctx, "GET", "/shop/_all_docs?"+query.Encode(), nil, &reply)
	for _, row := range reply.Rows {
		p.Description, p.Likes, p.Stock = p.Description+row.Doc.Description, p.Likes+row.Doc.Likes, p.Stock+row.Doc.Stock-row.Doc.Sold
		if row.Doc.ID == tallyKey(product, s.city) {
			own = row.Doc
		}
	}
	return p, own, err
}

func (s couchShop) Browse(ctx context.Context, product int) (world.Product, error) {
	p, _, err := s.read(ctx, product)
	return p, err
}

func (s couchShop) Like(ctx context.Context, product int) error {
	for path := "/shop/" + tallyKey(product, s.city); ; {
		var own couchDocument
		if err := s.call(ctx, "GET", path, nil, &own); err != nil {
			return err
		}
		own.Likes++
		if err := s.call(ctx, "PUT", path, own, nil); !errors.Is(err, errConflict) {
			return err
		}
	}
}

func (s couchShop) Buy(ctx context.Context, product int) (bool, error) {
	for {
		p, own, err := s.read(ctx, product)
		if err != nil || p.Stock <= 0 {
			return false, err
		}
		own.Sold++
		if err := s.call(ctx, "PUT", "/shop/"+own.ID, own, nil); !errors.Is(err, errConflict) {
			return err == nil, err
		}
	}
}

func (s couchShop) AddToCart(ctx context.Context, line world.Line) error {
	return s.call(ctx, "PUT", "/shop/"+line.Key, line, nil)
}

func (s couchShop) HasLine(ctx context.Context, key string) (bool, error) {
	err := s.call(ctx, "GET", "/shop/"+key, nil, nil)
	if errors.Is(err, errMissing) {
		return false, nil
	}
	return err == nil, err
}

func (s couchShop) CountLines(ctx context.Context) (int, error) {
	var database struct {
		Documents int `json:"doc_count"`
	}
	err := s.call(ctx, "GET", "/shop", nil, &database)
	return database.Documents - world.Products*(1+world.Cities), err
}
