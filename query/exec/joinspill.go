package exec

import (
	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/value"
)

// diskTable is the hash table of a join that has outgrown memory.
type diskTable struct {
	*spill.Table
	from, to rowCodec // of the built rows, and of the joined ones
}

func (d *diskTable) add(key []byte, row []value.Value) error {
	payload, err := d.from.encode(nil, row)
	if err != nil {
		return err
	}
	if err := d.Add(key, payload); err != nil {
		return err
	}
	return d.from.t.step()
}

// moveToDisk replaces the table in memory. The rows of each key keep their order.
func (j *join) moveToDisk() error {
	d := &diskTable{Table: j.t.space.NewTable(budget{j.t}), from: rowCodec{t: j.t}, to: rowCodec{t: j.t}}
	for _, p := range j.s.pairs {
		d.from.slots, d.to.slots = append(d.from.slots, p.from), append(d.to.slots, p.to)
	}
	for key, at := range j.first {
		for j.room = append(j.room[:0], key...); at >= 0; at = j.after[at] {
			if err := d.add(j.room, j.rows.row(int(at))); err != nil {
				return err
			}
		}
	}
	j.dropTable()
	j.disk = d
	return nil
}

// pairFromDisk adds the next pair, if the current row has one.
func (j *join) pairFromDisk() error {
	payload, ok, err := j.disk.Next()
	if !ok {
		j.at = -1
		return err
	}
	j.out.bytes += j.disk.to.decode(payload, j.out.add(j.row))
	return j.t.step()
}
