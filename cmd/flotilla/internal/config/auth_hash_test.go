package config

import "testing"

func TestAuthHashCoversDecisionsAndNoSecrets(t *testing.T) {
	section := func() *Auth {
		return &Auth{Chain: []Backend{
			{Type: BackendFile, Path: "users.conf"},
			{Type: BackendHTTP, URL: "https://a/?key=1", Body: Fields{"user": "${username}", "key": "1"}},
		}}
	}
	for name, c := range map[string]struct {
		differs bool
		edit    func(*Auth)
	}{
		"place of a file":    {false, func(a *Auth) { a.Chain[0].Path = "other.conf" }},
		"secret in the URL":  {false, func(a *Auth) { a.Chain[1].URL = "https://a/?key=22" }},
		"secret in the body": {false, func(a *Auth) { a.Chain[1].Body["key"] = "22" }},
		"host":               {true, func(a *Auth) { a.Chain[1].URL = "https://b/?key=1" }},
		"placeholder":        {true, func(a *Auth) { a.Chain[1].Body["user"] = "${clientid}" }},
		"order":              {true, func(a *Auth) { a.Chain[0], a.Chain[1] = a.Chain[1], a.Chain[0] }},
		"anonymous":          {true, func(a *Auth) { a.AllowAnonymous = true }},
		"rules":              {true, func(a *Auth) { a.ACL.File = "acl.yaml" }},
	} {
		a := section()
		if c.edit(a); (a.Hash() != section().Hash()) != c.differs {
			t.Errorf("%s: the hash differs: %v", name, !c.differs)
		}
	}
}
