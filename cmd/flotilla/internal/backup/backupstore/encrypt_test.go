package backupstore

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"
)

func decrypted(key age.Identity, file []byte) ([]byte, error) {
	r, _, err := Identities{key}.Decrypt(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func TestEncryptedStore(t *testing.T) {
	first, second := must(age.GenerateX25519Identity()), must(age.GenerateX25519Identity())
	keys := EncryptionOptions{first.Recipient().String(), fileWith(t, "\ufeff# spare\r\n "+second.Recipient().String()+" \r\n")}
	dir := t.TempDir()
	store := Encrypted{Store: &Dir{Path: dir}, To: must(keys.Read())}
	onlyFile := func() []byte { return must(os.ReadFile(filepath.Join(dir, must(os.ReadDir(dir))[0].Name()))) }
	content := bytes.Repeat([]byte("payload "), 20_000)

	u := must(store.Create(t.Context(), "a.backup.age"))
	must(u.Write(content))
	partial := onlyFile()
	if _, err := decrypted(first, partial); err == nil || len(partial) < 1<<16 || bytes.Contains(partial, []byte("payload")) {
		t.Errorf("the temporary file of %d bytes must be encrypted and incomplete: %v", len(partial), err)
	}
	must(0, u.Commit())
	if files := must(store.List(t.Context())); len(files) != 1 || files[0].Bytes != StoredBytes(u, int64(len(content))) {
		t.Errorf("listed %v, want one file of %d bytes", files, StoredBytes(u, int64(len(content))))
	}
	var armored bytes.Buffer
	armored.WriteString("\r\n") // age allows white space before the armor
	w := armor.NewWriter(&armored)
	must(w.Write(onlyFile()))
	must(0, w.Close())
	for key, file := range map[age.Identity][]byte{first: onlyFile(), second: armored.Bytes()} {
		if got, err := decrypted(key, file); err != nil || !bytes.Equal(got, content) {
			t.Errorf("decrypted %d of %d bytes: %v", len(got), len(content), err)
		}
	}
}

func TestPassphrasesAreLeftToAge(t *testing.T) {
	passphrase := must(age.NewScryptRecipient("passphrase"))
	passphrase.SetWorkFactor(1)
	var file bytes.Buffer
	must(0, must(age.Encrypt(&file, passphrase)).Close())
	_, asKey := ParseIdentities(file.Bytes())
	_, asBackup := decrypted(must(age.GenerateX25519Identity()), file.Bytes())
	for _, err := range []error{asKey, asBackup} {
		if err == nil || !strings.Contains(err.Error(), "age -d") {
			t.Errorf("got %v, want the advice to use age -d", err)
		}
	}
}

func TestUnusableRecipients(t *testing.T) {
	key := must(age.GenerateX25519Identity())
	public := key.Recipient().String()
	for want, text := range map[string]string{
		"no public key":       "# " + public,
		"is a private key":    "# public key: " + public + "\n" + key.String(),
		"line 2 is not a pub": public + "\n" + public[:len(public)-1],
		"post-quantum":        public + "\n" + must(age.GenerateHybridIdentity()).Recipient().String(),
	} {
		_, err := ReadRecipients(nil, []string{fileWith(t, text)})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), key.String()) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
