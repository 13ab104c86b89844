package auth

import (
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestProvenLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := twoTenants(t)
		key := &command.PSK{Key: []byte("k")}
		for _, tenant := range []string{"", "acme.1"} {
			ts.Dir.(*directory).put(command.User{Tenant: tenant, Name: "pump", PSK: key})
		}
		for _, c := range []struct{ listener, name, identity, user, want string }{
			{name: "ann", want: "/ann"},
			{name: "acme:ann", user: "beta:ann", want: "acme.1/ann"}, // the CONNECT has no say
			{listener: "acme", name: "pump", identity: "pump", want: "acme.1/pump"},
			{name: "acme:ann", identity: "acme:pump", want: "acme.1/ann"}, // the key only opens the port
			{identity: "pump", want: "/"},
			{listener: "acme", name: "beta:ann"},
			{name: "beta:ann", identity: "acme:pump"},
			{name: "ann", identity: "acme:pump"},
			{identity: "acme:pump"},
			{name: "user"},   // only in the users file
			{name: "nobody"}, // the last backend would accept it
		} {
			proven := &session.Proven{Name: c.name}
			if c.identity != "" {
				if proven.KeyOwner = KeyOwner(ts.Dir, c.listener, c.identity); proven.KeyOwner == nil {
					t.Fatalf("%+v: no key", c)
				}
			}
			cr := &session.Credentials{Proven: proven, Username: c.user, HasUsername: c.user != ""}
			cr.ListenerTenant = c.listener
			p, err := ts.Authenticate(t.Context(), cr)
			got := ""
			if err == nil {
				got = p.Tenant + "/" + p.Username
			}
			if got != c.want || err == nil && (p.KeyOwner != proven.KeyOwner || (p.Serial == 0) != (c.name == "")) {
				t.Errorf("%+v: %+v, %v", c, p, err)
			}
		}
		for _, c := range [][2]string{{"", "ann"}, {"", "beta:pump"}, {"beta", "acme:pump"}, {"gone", "pump"}} {
			if u := KeyOwner(ts.Dir, c[0], c[1]); u != nil {
				t.Errorf("the identity %s on a listener of %q has the key of %s/%s", c[1], c[0], u.Tenant, u.Name)
			}
		}
		ts.Chain = &Chain{Backends: []Backend{claims{}}, AllowAnonymous: true}
		if p, err := ts.Authenticate(t.Context(), &session.Credentials{Proven: session.ProvenName("ann")}); err == nil {
			t.Errorf("a chain without builtin accepts %+v", p)
		}
	})
}

// A user with only a key has no password in the cluster, and keeps the one that it has in a later backend.
func TestPasswordsOfAUserWithOnlyAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &directory{}
		d.put(command.User{Name: "user", PSK: &command.PSK{Key: []byte("k")}})
		chain := (&Chain{Backends: []Backend{&Builtin{}, open(t, rfcLine)}}).Bound(d)
		for password, want := range map[string]bool{"pencil": true, "": false, "k": false, "6b": false} {
			c := &session.Credentials{Username: "user", HasUsername: true, Password: []byte(password), HasPassword: true}
			if _, err := chain.Authenticate(t.Context(), c); (err == nil) != want {
				t.Errorf("the password %q: %v", password, err)
			}
		}
	})
}

func TestImportPSKsReadsWhatMosquittoReads(t *testing.T) {
	long := hex.EncodeToString([]byte("sixteen byte key"))
	for _, c := range []struct{ text, users, problem, warning string }{
		{text: "# keys\r\n\r\n pump 7 : " + strings.ToUpper(long) + " \r\n", users: "[{pump 7 " + long + "}]"},
		{text: "a::" + long + ":note", users: "[{a " + long + "}]", warning: "second colon"},
		{text: "#\nb:00beef\nc:01", users: "[{b 00beef} {c 01}]", warning: ": 2, the first in line 2"},
		{text: "a:12345\nb:012\nc:00012\nd:00001", users: "[{a 012345} {b 12} {c 0012} {d 000001}]", warning: "odd number"},
		{text: "a:" + long + "\na:ff" + long, users: "[{a " + long + "}]", problem: "line 2: duplicate"},
		{text: "a:0x" + long, users: "[]", problem: "hexadecimal digits"},
		{text: "acme:pump:" + long, users: "[]", problem: "--tenant"},
		{text: "a:" + strings.Repeat(long, 5), users: "[]", problem: "at most 64"},
		{text: long, users: "[]", problem: "not identity:key"},
		{text: "a:", users: "[]", problem: "not identity:key"},
	} {
		im, err := ImportPSKs([]byte(c.text))
		problems, warnings := fmt.Sprint(im.Problems), strings.Join(im.Warnings, "; ")
		if err != nil || fmt.Sprint(im.Users) != c.users || (im.Bad == 0) != (c.problem == "") ||
			!strings.Contains(problems, c.problem) || (warnings == "") != (c.warning == "") ||
			!strings.Contains(warnings, c.warning) || strings.Contains(problems+warnings, long) {
			t.Errorf("%q: %v, problems %s, warnings %q, %v", c.text, im.Users, problems, warnings, err)
		}
	}
	if _, err := ImportPSKs([]byte("# nothing\n")); err == nil {
		t.Error("a file without keys is accepted")
	}
}

func TestServerNameSelectsNoTenantForAProvenUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &session.Credentials{Proven: session.ProvenName("ann"), Transport: "dtls"}
		c.TLS = &tls.ConnectionState{ServerName: "acme.example"}
		if p, err := twoTenants(t).Authenticate(t.Context(), c); err != nil || p.Tenant != "" {
			t.Errorf("the listener's user ann is logged in as %+v, error %v", p, err)
		}
	})
}

func TestRefusalsOfMQTTSNAreNotDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := twoTenants(t)
		for transport, want := range map[string]time.Duration{"sn": 0, "dtls": 0, "tcp": refusalTime} {
			began := time.Now()
			_, err := ts.Authenticate(t.Context(), &session.Credentials{Proven: session.ProvenName("nobody"), Transport: transport})
			if took := time.Since(began); err == nil || took != want {
				t.Errorf("%s: error %v after %v, want a refusal after %v", transport, err, took, want)
			}
		}
	})
}

// An authentication method ignores the user that a proxy names, so its client selects a tenant like any other.
func TestServerNameSelectsTheTenantOfScramBehindAProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &session.Credentials{Proven: session.ProvenName("pump")}
		c.TLS = &tls.ConnectionState{ServerName: "acme.example"}
		if _, err := twoTenants(t).Begin(t.Context(), Method, c); err != nil || c.Tenant != "acme.1" {
			t.Errorf("the exchange begins in the tenant %q, error %v", c.Tenant, err)
		}
	})
}
