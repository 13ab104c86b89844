package command

import "crypto/subtle"

// User is a name with which clients log in. The record never holds a password, but it may hold a
// pre-shared key.
type User struct {
	Tenant, Name string
	// Hash proves the password: a SCRAM verifier, or the hash of another broker. It is empty if the user
	// was created with only a pre-shared key.
	Hash string
	// Digest is the SHA-256 of a password that was generated. Other passwords have none.
	Digest []byte
	Groups []string
	// Disabled takes all rights from the user, and keeps its sessions.
	Disabled bool
	// Removing takes all rights from the user while its sessions are ended.
	Removing bool
	// CreatedAt and UpdatedAt are in unix ms of the proposer's clock.
	CreatedAt, UpdatedAt int64
	// Serial is the revision that made the user. It tells the user from an earlier one with the same name.
	// The machine sets it.
	Serial uint64
	// Version is the revision that last changed the user. In a command it is the version that the proposer
	// has read, and 0 for a new user.
	Version uint64
	// PSK is nil without a pre-shared key. It needs feature level 12. As a pointer it fits into the memory that
	// the allocator gives a User anyway.
	PSK *PSK
}

// PSK is a pre-shared key for TLS or DTLS. Unlike a password hash, it is a usable secret.
type PSK struct{ Key []byte }

// Equal reports whether two keys are the same. Either may be nil.
func (k *PSK) Equal(other *PSK) bool {
	return k == other || k != nil && other != nil && subtle.ConstantTimeCompare(k.Key, other.Key) == 1
}

// Barred reports whether the user has no rights.
func (u *User) Barred() bool { return u.Disabled || u.Removing }

// PutUsers adds or replaces users, all or none. Results: OK; Overtaken (a user has another version by now);
// Invalid.
type PutUsers struct {
	Users []User
	// Force replaces users whatever their versions are.
	Force bool
}

// DropUser forgets a user. Results: OK; NoMatch (there is no such user with this version).
type DropUser struct {
	Tenant, Name string
	Version      uint64
}

// Append adds the record: 1 tenant, 2 name, 3 hash, 4 digest, 5 group (repeated), 6 disabled, 7 removing,
// 8 made at, 9 changed at, 10 serial, 11 version, 12 pre-shared key. Stores share it.
func (u *User) Append(dst []byte) []byte {
	dst = putString(dst, 1, u.Tenant)
	dst = putString(dst, 2, u.Name)
	dst = putString(dst, 3, u.Hash)
	dst = putBytes(dst, 4, u.Digest)
	dst = putStrings(dst, 5, u.Groups)
	dst = putBool(dst, 6, u.Disabled)
	dst = putBool(dst, 7, u.Removing)
	dst = putUint(dst, 8, uint64(u.CreatedAt))
	dst = putUint(dst, 9, uint64(u.UpdatedAt))
	dst = putUint(dst, 10, u.Serial)
	dst = putUint(dst, 11, u.Version)
	if u.PSK != nil {
		dst = putBytes(dst, 12, u.PSK.Key)
	}
	return dst
}

// Decode reads what Append wrote. It aliases b.
func (u *User) Decode(b []byte) error {
	*u = User{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			u.Tenant = f.string()
		case 2:
			u.Name = f.string()
		case 3:
			u.Hash = f.string()
		case 4:
			u.Digest = f.bytes()
		case 5:
			u.Groups = append(u.Groups, f.string())
		case 6:
			u.Disabled = f.bool()
		case 7:
			u.Removing = f.bool()
		case 8:
			u.CreatedAt = int64(f.uint())
		case 9:
			u.UpdatedAt = int64(f.uint())
		case 10:
			u.Serial = f.uint()
		case 11:
			u.Version = f.uint()
		case 12:
			if key := f.bytes(); len(key) > 0 {
				u.PSK = &PSK{Key: key}
			}
		}
	}
	return f.err("user")
}

// AppendPutUsers adds the command. Fields: 1 user (repeated), 2 force.
func AppendPutUsers(dst []byte, c *PutUsers) []byte {
	dst, mark := begin(dst, KindPutUsers)
	for i := range c.Users {
		var m int
		dst, m = openField(dst, 1)
		dst = closeAt(c.Users[i].Append(dst), m)
	}
	return closeAt(putBool(dst, 2, c.Force), mark)
}

// Decode reads the payload of a put-users command. It aliases b.
func (c *PutUsers) Decode(b []byte) error {
	*c = PutUsers{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			var u User
			if err := u.Decode(f.bytes()); err != nil {
				return err
			}
			c.Users = append(c.Users, u)
		case 2:
			c.Force = f.bool()
		}
	}
	return f.err("put-users")
}

// AppendDropUser adds the command. Fields: 1 tenant, 2 name, 3 version.
func AppendDropUser(dst []byte, c *DropUser) []byte {
	dst, mark := begin(dst, KindDropUser)
	dst = putString(dst, 1, c.Tenant)
	dst = putString(dst, 2, c.Name)
	return closeAt(putUint(dst, 3, c.Version), mark)
}

// Decode reads the payload of a drop-user command. It aliases b.
func (c *DropUser) Decode(b []byte) error {
	*c = DropUser{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Tenant = f.string()
		case 2:
			c.Name = f.string()
		case 3:
			c.Version = f.uint()
		}
	}
	return f.err("drop-user")
}
