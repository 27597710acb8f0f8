package check

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
)

// Sales is the reference model of a streaming SQL job (pipeline) that sums sales by shop in tumbling windows. The simulator gives it
// the published sales and the pipeline's output rows, and Check detects sales that were lost or counted twice.
type Sales struct {
	window     int64 // milliseconds
	perOrigin  bool  // each publishing location (origin) has windows of its own
	lateShop   string
	wantRows   map[saleGroup]saleSum
	rows       map[saleGroup]saleSum
	invalidRow string // a malformed or duplicate row
	late       uint64 // sales that may come too late
	lateInRows uint64 // the late sales that rows include
}

// saleGroup identifies a result row. At is the origin of the sales or "all", and Since is the start of the window.
type saleGroup struct {
	At, Shop string
	Since    int64
}

type saleSum struct{ N, Sum int64 }

// NewSales returns an empty model. The sales of lateShop may arrive after their window has closed. They are then counted as late
// and not summed.
func NewSales(window int64, perOrigin bool, lateShop string) *Sales {
	return &Sales{window: window, perOrigin: perOrigin, lateShop: lateShop, wantRows: map[saleGroup]saleSum{}, rows: map[saleGroup]saleSum{}}
}

// AddSale records a sale, given as JSON, with its commit time in Unix milliseconds.
func (s *Sales) AddSale(at int64, text string) {
	var m struct {
		At, Shop      string
		Pieces, Price int64
	}
	if json.Unmarshal([]byte(text), &m) != nil {
		s.invalidRow = text
	}
	if m.Shop == s.lateShop {
		s.late++
		return
	}
	g := saleGroup{"all", m.Shop, at - at%s.window}
	if s.perOrigin {
		g.At = m.At
	}
	s.wantRows[g] = saleSum{s.wantRows[g].N + 1, s.wantRows[g].Sum + m.Pieces*m.Price}
}

// AddRow records a result row of a location.
func (s *Sales) AddRow(text string) {
	var m struct {
		saleGroup
		saleSum
	}
	if json.Unmarshal([]byte(text), &m) != nil {
		s.invalidRow = text
	}
	if _, exists := s.rows[m.saleGroup]; exists {
		s.invalidRow = text + " and another row for its window"
	}
	if s.rows[m.saleGroup] = m.saleSum; m.Shop == s.lateShop {
		s.lateInRows += uint64(m.N)
	}
}

// Check compares the rows with the sales. late is the pipeline's count of late sales. At the end of a run every window must have a row, and
// every sale of lateShop must be in a row or counted as late.
func (s *Sales) Check(r *Report, site, pipeline string, late uint64, final bool) {
	if s.invalidRow != "" {
		r.Fail(Delivery, site, "the pipeline %s made %s", pipeline, s.invalidRow)
	}
	order := func(a, b saleGroup) int {
		return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.At+a.Shop, b.At+b.Shop))
	}
	for _, g := range slices.SortedFunc(maps.Keys(s.rows), order) {
		if want := s.wantRows[g]; s.rows[g] != want && g.Shop != s.lateShop {
			r.Fail(Delivery, site, "the pipeline %s made %+v for %+v, want %+v", pipeline, s.rows[g], g, want)
			return
		}
	}
	for _, g := range slices.SortedFunc(maps.Keys(s.wantRows), order) {
		if _, exists := s.rows[g]; final && !exists {
			r.Fail(Delivery, site, "the pipeline %s made nothing for %+v, want %+v", pipeline, g, s.wantRows[g])
			return
		}
	}
	if s.lateInRows+late > s.late || final && s.lateInRows+late < s.late {
		r.Fail(Delivery, site, "of %d old messages the pipeline %s has added up %d, and counted %d as late", s.late, pipeline, s.lateInRows, late)
	}
}
