package points

import (
	"errors"
	"math"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/series"
	"github.com/selvedge-db/selvedge/value"
)

// This file copies whole series, for the move of a data subject to another region.

const transferBlockPoints = 1024

// SelectSeries returns the values that name the selected series. It decodes no points.
func (v *View) SelectSeries(selects Selector) (all [][]value.Value, _ error) {
	c, err := v.Series(everything())
	if err != nil {
		return nil, err
	}
	for {
		if more, err := c.walk.step(); err != nil || !more {
			return all, errors.Join(err, c.Close())
		}
		if selects.has(c.walk.key) {
			all = append(all, value.Array(c.walk.values...).Clone().Items())
		}
	}
}

// EachBlock visits the points of one series from a time on, in encoded blocks. times is valid during the visit.
func (v *View) EachBlock(keys []value.Value, from int64, visit func(block []byte, times []int64) error) error {
	q := rows.SeriesQuery{From: from, To: math.MaxInt64}
	for i := range keys {
		q.Keys = append(q.Keys, &keys[i])
	}
	c, err := v.Series(q)
	if err != nil {
		return err
	}
	var encoder series.Encoder
	var block series.Block
	for err == nil && c.Next() {
		read := series.Block{Times: c.Times(), Values: c.Values()}
		for i := 0; err == nil && i < read.Len(); i += transferBlockPoints {
			block.Reset(len(read.Values))
			block.AppendFrom(&read, i, min(i+transferBlockPoints, read.Len()))
			err = visit(encoder.Append(nil, block.Times, block.Values), block.Times)
		}
	}
	return errors.Join(err, c.Err(), c.Close())
}

// DecodeBlock turns a block of EachBlock into the columns of a write.
func DecodeBlock(keys []value.Value, data []byte, fields int) (Columns, error) {
	var block series.Block
	rest, err := new(series.Decoder).Decode(data, fields, &block)
	if err == nil && len(rest) > 0 {
		err = codec.ErrMalformed
	}
	return Columns{Keys: keys, Times: block.Times, Values: block.Values}, err
}
