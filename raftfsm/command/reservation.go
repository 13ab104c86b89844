package command

// Reservation says that a declared queue takes only the members that a rule names, if the ACL denies by default.
type Reservation struct {
	Tenant string
	// Filter is the whole filter, $share/NAME/FILTER.
	Filter string
	// Version is the revision of the roster that has stored the record.
	Version uint64
}

// Reserve stores reservations with a new version, and deletes those of Release that still have their version.
// Results: OK; Invalid.
type Reserve struct{ Put, Release []Reservation }

// Append adds the record: 1 tenant, 2 filter, 3 version. Stores share it.
func (q *Reservation) Append(dst []byte) []byte {
	dst = putString(dst, 1, q.Tenant)
	dst = putString(dst, 2, q.Filter)
	return putUint(dst, 3, q.Version)
}

// Decode reads what Append wrote. It aliases record.
func (q *Reservation) Decode(record []byte) error {
	*q = Reservation{}
	f := fields{b: record}
	for f.next() {
		switch f.num {
		case 1:
			q.Tenant = f.string()
		case 2:
			q.Filter = f.string()
		case 3:
			q.Version = f.uint()
		}
	}
	return f.err("reservation")
}

// AppendReserve adds the command. Fields: 1 put (repeated), 2 release (repeated).
func AppendReserve(dst []byte, c *Reserve) []byte {
	dst, mark := begin(dst, KindReserve)
	var m int
	for i := range c.Put {
		dst, m = openField(dst, 1)
		dst = closeAt(c.Put[i].Append(dst), m)
	}
	for i := range c.Release {
		dst, m = openField(dst, 2)
		dst = closeAt(c.Release[i].Append(dst), m)
	}
	return closeAt(dst, mark)
}

// Decode reads the payload of a reserve command. It aliases b.
func (c *Reserve) Decode(b []byte) error {
	*c = Reserve{}
	f := fields{b: b}
	for f.next() {
		list := &c.Put
		if f.num == 2 {
			list = &c.Release
		} else if f.num != 1 {
			continue
		}
		var q Reservation
		if err := q.Decode(f.bytes()); err != nil {
			return err
		}
		*list = append(*list, q)
	}
	return f.err("reserve")
}
