package auth

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"testing"
)

// importOutcome lists the users whose password is "secret", then the problems, the warnings and the error.
func importOutcome(t *testing.T, text string, opt ImportOptions) (*Imported, string) {
	t.Helper()
	im, err := ImportWith([]byte(text), opt)
	if err != nil {
		return im, "error: " + err.Error()
	}
	var names []string
	for _, u := range im.Users {
		if fits, err := parseHash(u.Hash); err == nil && fits([]byte("secret")) {
			names = append(names, u.Name)
		} else {
			names = append(names, "!"+u.Name)
		}
	}
	return im, fmt.Sprint(names, im.Problems, im.Warnings)
}

func TestImportUsesOrNamesEverything(t *testing.T) {
	scheme := func(hash, salt string, iterations int) ImportOptions {
		return ImportOptions{Scheme: EMQXScheme{hash, salt, iterations}}
	}
	none, salted := ImportOptions{}, scheme("sha256", "suffix", 0)
	sum, _ := hex.DecodeString(pbkdf2Sha256)
	goAuth := func(salt string) string {
		return "ann:PBKDF2$sha256$10$" + salt + "$" + base64.StdEncoding.EncodeToString(sum)
	}
	const (
		clean      = "[ann] [] []"
		hashed     = "user_id,password_hash,salt\nann," + sha256Suffix + ",pepper"
		namespaces = "user_id,password,namespace\nann,secret,acme\nann,other,\nbob,x,beta"
	)
	for _, c := range []struct {
		text string
		opt  ImportOptions
		want string
	}{
		{"user_id, password, is_superuser\r\n ann , secret , false\r\n", none, clean},
		{"user_id,password\nann, \" secret\"", none, "[!ann] [] []"},
		{"USER_ID,Password_Hash,Salt\nann," + sha256Suffix + ",pepper ", salted, clean},
		{`[{"Username":"ann","PASSWORD":"secret","namespace":null}]`, none, clean},
		{"id,username,password,active\n1,ann,secret,0", none, `[ann] [] [these columns are not imported: ["active" "id"]]`},
		{`[{"user_id":"ann","password":"secret","note":1}]`, none, `not imported: ["note"]`},
		{"user_id,password,Password\nann,a,b", none, "error: it has two columns named password"},
		{"user_id,password,password_hash\nann,x," + bcrypted, none, "[ann] [] [the column password is not used"},

		{"user_id;password;note, free\r\nann;secret;a,b\r\n;;\r\n", none, `[ann] [] [these columns are not imported: ["note, free"]]`},
		{"\"password\"; \"user_id\"\n\"secret\"; \"ann\"", none, clean},
		{"user_id\tsalt\tpassword\tnamespace\nann\t\t secret \t\n\t\t\t\n", none, clean},
		{"user_id\tpassword\nann\t\" secret\"", none, "[!ann] [] []"},
		{"user_id,\tpassword\nann,\tsecret\nbob,a;b;c", none, "[ann !bob] [] []"},
		{"sep=;\r\nuser_id;password\r\nann;secret\r\nbob\r\n", none, "[ann] [line 4: wrong number of fields]"},
		{";;\r\nuser_id;password;salt\r\nann;secret;\r\n", none, clean},
		{"user_id;password\nann,secret", none, "[] [line 2: wrong number of fields]"},

		{namespaces, none, `error: it has users in the namespaces ["acme" "beta"]`},
		{`[{"user_id":"ann","password":"x","namespace":"acme"}]`, none, "error: it has users in the namespaces"},
		{namespaces, ImportOptions{Namespace: new("acme")}, `[ann] [] [the users of the namespaces ["" "beta"] are skipped]`},
		{namespaces, ImportOptions{Namespace: new("")}, "[!ann] [] [the users"},
		{mosquitto7, ImportOptions{Namespace: new("acme")}, "error: it has no users in the namespace"},

		{"user_id,password,salt\nann," + sha256Suffix + ",pepper", salted, "error: --hash is given, but the column password"},
		{"user_id,password,salt\nann," + sha256Suffix + ",pepper", none, "[] [line 2: the column password is for plain text"},
		{"user_id,password\nann," + bcrypted, none, "[] [line 2: the column password is for plain text"},
		{"user_id,password\nann," + sha256Suffix, none, "look like hashes"},

		{"user_id,password_hash\nann," + bcrypted, scheme("plain", "", 0), "[] [line 2: --hash is plain, but"},
		{"user_id,password_hash\nann," + sha256Suffix, scheme("plain", "", 0), "look like hashes"},

		{"user_id,password\nann,NULL\nbob,\\N", none, "[] [line 2: it has neither password nor password_hash line 3: it has"},
		{"user_id,password,salt,namespace\nann,secret,NULL,\\N", none, `[ann] [] [stand-ins such as NULL, None and #N/A are read as empty cells in the columns ["namespace" "salt"]`},
		{"user_id,password\nann,\"NULL\"\nNULL,secret", none, "[!ann NULL] [] []"},
		{"user_id,password\n,\n  \nann,secret\n , ,\n", none, clean},

		{hashed, scheme("SHA-256", "Suffix", 0), clean},
		{hashed, scheme("sha256", "suffix", 9), "[ann] [] [--iterations has no effect"},
		{hashed, scheme("sha256", "disable", 0), "the column salt is not used"},
		{hashed, scheme("sha256", "after", 0), "error: unknown --salt-position"},
		{hashed, scheme("pbkdf2", "", 9), "error: --hash pbkdf2 also needs EMQX's mac_fun"},
		{hashed, scheme("pbkdf2-sha384", "", 9), `error: --hash "pbkdf2-sha384" is not supported`},
		{"user_id,password_hash,pepper\nann," + sha256Suffix + ",pepper", salted, "some users have no salt"},
		{mosquitto7, salted, "[seven] [] [--hash has no effect on this file --salt-position has no"},

		{goAuth("cGVwcGVy"), ImportOptions{SaltEncoding: "base64"}, clean},
		{goAuth("pepper"), ImportOptions{SaltEncoding: "utf-8"}, clean},
		{goAuth("cGVwcGVy"), none, "needs --salt-encoding"},
		{"ann:$argon2id$v=19$m=19456,t=2,p=1$c2FsdA$c3Vt", none, "argon2 is not supported"},

		{"ann,secret\nbob,secret", none, "error: unknown format"},
		{`{"data":[{"user_id":"ann"}]}`, none, "error: unknown format"},
		{"login;password\nann;secret", none, "error: the first line must name the columns"},
		{`{"clients":[{"username":"ann","encoded_password":"` + mosquitto7[6:] + `"},{"username":"cert"}]}`, none,
			`[ann] [client 2: "cert": it has no password]`},
	} {
		if _, got := importOutcome(t, c.text, c.opt); !strings.Contains(got, c.want) {
			t.Errorf("%s\n got %s\nwant %s", c.text, got, c.want)
		}
	}
}

func TestImportChecksEachRow(t *testing.T) {
	const ann, foreign = "username,password\nann,secret\n", "it has a character that is not UTF-8"
	cases := map[string]string{
		ann + "Username, Password\nbob,secret":                  "[ann bob] [] []",
		ann + `"user_id","password"` + "\nbob,secret":           "[ann bob] [] []",
		ann + "login,pass\nbob,secret":                          "error: line 3: another header",
		ann + "PWD,User Name\nsecret,bob":                       "error: line 3: another header",
		ann + "login,x7\nbob,pass":                              "[ann !login !bob] [] []",
		ann + "password,username\nsecret,bob":                   "error: line 3: another header",
		ann + "user_id,password,salt\nbob,secret,":              "error: line 3: another header",
		"Hall,A\n" + ann + "Hall,B\n" + ann:                     "error: line 5: another header",
		ann + "bob,Gr\xfc\xdfe":                                 "[ann] [line 3: " + foreign,
		ann + "bob,Gr\uFFFDe":                                   "[ann] [line 3: " + foreign,
		"[{\"username\":\"bob\",\"password\":\"\xa7\"}]":        "[] [entry 1: " + foreign,
		"username,password,note\nann,secret,B\xfcro":            "[ann] [] [these columns",
		"# Exported: today\n\n" + ann + "bob":                   "[ann] [line 5: wrong number of fields] []",
		"Users and passwords: hall 1,\n,\n" + ann:               "[ann] [] [line 1 is above the header",
		"#,User Name,Password\n1,ann,secret":                    "[ann] [] [these columns",
		"# at: 1\n" + `[{"user_id":"ann","password":"secret"}]`: "[ann] [] []",
		"# username,password\n" + mosquitto7:                    "[seven] [] []",
		"User Id;Password Hash\nann;" + bcrypted:                "[ann] [] []",
		"User Id,Username,Password\n7,ann,secret":               `[ann] [] [these columns are not imported: ["user id"]]`,
		ann + `bob,"None"`:                                      "[ann !bob] [] []",
	}
	for _, missing := range []string{"None", "null", "nan", "#N/A", "#REF!", "1.23457E+11", "****", `"System.Security.SecureString"`} {
		cases[ann+"bob,"+missing] = "[ann] [line 3: it has neither password nor password_hash] [stand-ins"
	}
	for text, want := range cases {
		if _, got := importOutcome(t, text, ImportOptions{}); !strings.HasPrefix(got, want) {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

// mosquitto_ctrl 2.0.11 made the file. Every password is "secret".
func TestImportDynamicSecurityClients(t *testing.T) {
	text, err := os.ReadFile("../internal/dynsec/testdata/dynamic-security.json")
	if err != nil {
		t.Fatal(err)
	}
	im, got := importOutcome(t, string(text), ImportOptions{})
	if !strings.HasPrefix(got, `[admin ann gone pump-7] [client 3: "bound": it may connect with only one client id`) ||
		!strings.Contains(got, `["clients.textname"]`) {
		t.Error(got)
	}
	if got := fmt.Sprint(im.Groups, im.Disabled); got != "map[ann:[night shift] gone:[sensors] pump-7:[sensors]] map[gone:true]" {
		t.Error(got)
	}
	if _, got := importOutcome(t, string(text), ImportOptions{AnyClientID: true}); !strings.HasPrefix(got, "[admin ann bound gone pump-7] []") {
		t.Error(got)
	}
}
