package command

// WillGrant is what a token or a login service had given the client of a will. It follows the encoded message
// as field 9. Shards keep those bytes as they are, and Message.Decode skips them. So older replicas come to
// the same state, and no subscriber sees the grant.
type WillGrant struct {
	Groups []string
	// HasRules says that the client had brought rules. Verdict is what they say about the will's topic.
	HasRules bool
	Verdict  Fallback
	// IssuedAt is in unix ms, 0 if it is not known.
	IssuedAt int64
}

const willGrantField = 9

// Append adds the grant to an encoded message. Fields: 1 group (repeated), 2 has rules, 3 verdict,
// 4 issued at.
func (g *WillGrant) Append(message []byte) []byte {
	dst, mark := openField(message, willGrantField)
	dst = putBool(putStrings(dst, 1, g.Groups), 2, g.HasRules)
	dst = putUint(dst, 3, uint64(g.Verdict))
	return closeAt(putUint(dst, 4, uint64(g.IssuedAt)), mark)
}

// WillGrantOf returns the grant of an encoded message, or nil. The result aliases message.
func WillGrantOf(message []byte) *WillGrant {
	for f := (fields{b: message}); f.next(); {
		if f.num != willGrantField {
			continue
		}
		g := new(WillGrant)
		for in := (fields{b: f.bytes()}); in.next(); {
			switch in.num {
			case 1:
				g.Groups = append(g.Groups, in.string())
			case 2:
				g.HasRules = in.bool()
			case 3:
				g.Verdict = Fallback(in.u32())
			case 4:
				g.IssuedAt = int64(in.uint())
			}
		}
		return g
	}
	return nil
}
