package command

// accessSamples are the commands that concern users and rules, for TestGolden.
func accessSamples() []sample {
	put := PutUsers{Force: true, Users: []User{{
		Tenant: "t", Name: "ann", Hash: "h", Digest: []byte{1, 2}, Groups: []string{"ops", "night"},
		Disabled: true, Removing: true, CreatedAt: 1_700_000_000_123, UpdatedAt: 1_700_000_000_456, Serial: 3, Version: 4,
	}, {Name: "bob"}}}
	drop := DropUser{Tenant: "t", Name: "ann", Version: 4}
	edit := EditRules{
		Tenant: "t", Revision: 5, Force: true, At: 1, Remove: 2, Default: FallbackDeny, AnyFilter: true,
		Draft: 77, Staged: 3, More: true, Rules: []Rule{{
			ID: 9, Allow: true, Publish: true, Subscribe: true,
			Users: []string{"", "ann"}, Groups: []string{"ops"}, Topics: []string{"a/#", "b"},
		}},
	}
	back := GiveBack{
		Ref: SessionRef{SessionKey: SessionKey{Tenant: "t", ClientID: "c"}, Epoch: 2}, Seqs: []Range{{From: 3, To: 5}},
	}
	tenant := PutTenant{Force: true, Tenant: Tenant{
		ID: "t.1", State: TenantSuspended, Hosts: []string{"h"}, Metrics: true, CreatedAt: 7, Version: 8,
		Limits: [LimitCount]uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12},
	}}
	gone := DropTenant{ID: "t.1"}
	bans := EditBans{Lift: []Ban{{Subject: "user:a"}}, Put: []Ban{{"t.1", "client:c", "why", 1, 2}}}
	keyed := PutUsers{Users: []User{{Name: "pump", PSK: &PSK{Key: []byte{0, 1, 2}}}}}
	topics := EditTopics{Topics: []PredefinedTopic{{Tenant: "t.1", ID: 300, Topic: "a/${clientid}"}, {ID: 7}}}
	reserve := Reserve{Put: []Reservation{{"t.1", "$share/a/b", 0}}, Release: []Reservation{{"", "$share/c/#", 9}}}
	return []sample{
		{"reserve", KindReserve, AppendReserve(nil, &reserve), reserve, decoded[Reserve]},
		{"put-users-psk", KindPutUsers, AppendPutUsers(nil, &keyed), keyed, decoded[PutUsers]},
		{"edit-topics", KindEditTopics, AppendEditTopics(nil, &topics), topics, decoded[EditTopics]},
		{"put-tenant", KindPutTenant, AppendPutTenant(nil, &tenant), tenant, decoded[PutTenant]},
		{"drop-tenant", KindDropTenant, AppendDropTenant(nil, &gone), gone, decoded[DropTenant]},
		{"edit-bans", KindEditBans, AppendEditBans(nil, &bans), bans, decoded[EditBans]},
		{"put-users", KindPutUsers, AppendPutUsers(nil, &put), put, decoded[PutUsers]},
		{"drop-user", KindDropUser, AppendDropUser(nil, &drop), drop, decoded[DropUser]},
		{"edit-rules", KindEditRules, AppendEditRules(nil, &edit), edit, decoded[EditRules]},
		{"give-back", KindGiveBack, AppendGiveBack(nil, &back), back, decoded[GiveBack]},
	}
}
