package inventory

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func marked(key, text string) (found []string) {
	for _, a := range addressesIn(key, text) {
		if a.IsMarked {
			found = append(found, fmt.Sprint(a.Host, " ", cmp.Or(a.Port, a.SchemePort)))
		}
	}
	return found
}

func TestTheFormsOfAnAddress(t *testing.T) {
	for name, c := range map[string]struct {
		key, text string
		want      []string
	}{
		"JDBC":                {"URL", "jdbc:postgresql://db/shop?password=a.net:1", []string{"db 5432"}},
		"hosts of one URL":    {"URL", "mongodb://u:p@a:1,b:2/shop", []string{"a 1", "b 2"}},
		"a list of URLs":      {"PEERS", "[http://a:1,https://b]", []string{"a 1", "b 443"}},
		"gRPC":                {"TARGET", "dns:///cart:7070", []string{"cart 7070"}},
		"IPv6":                {"URL", "http://[2001:db8::1]:81/", []string{"2001:db8::1 81"}},
		"an @ in the path":    {"HOOK", "https://chat.corp.net/a@b.net/c", []string{"chat.corp.net 443"}},
		"MySQL's DSN":         {"DSN", "shop.app:1234@tcp(db:3306)/shop", []string{"db 3306"}},
		"PostgreSQL's DSN":    {"DSN", "host=db dbname=cache password=a.net:1", []string{"db 0"}},
		"a list of hosts":     {"KAFKA_BROKERS", "a, b:9092", []string{"a 0", "b 9092"}},
		"a key in one word":   {"PGHOST", "db", []string{"db 0"}},
		"a server of images":  {"IMAGE_PROVIDER_HOST", "images", []string{"images 0"}},
		"a mail address":      {"MAIL_ADDRESS", "shop@corp.net", nil},
		"a password":          {"PGPASSWORD", "a.net:1", nil},
		"a bucket":            {"URL", "s3://backups.corp.net/a", nil},
		"an unknown variable": {"URL", "http://" + unknown + ".corp.net", nil},
		"nginx":               {"site.conf", "listen a:80;\r\nproxy_pass http://api:81" + unknown + "; # old:1\r\n", []string{"api 81"}},
		"YAML":                {"a.yml", "hosts:\n- a\n- b:2\nnames:\n- c\n", []string{"a 0", "b 2"}},
		"JSON":                {"a.json", "{\n\"dbHost\":\"db\",\n\"name\": \"c\"\n}", []string{"db 0"}},
	} {
		assert.Equal(t, c.want, marked(c.key, c.text), name)
	}
}

func FuzzNoPasswordIsTakenForAnAddress(f *testing.F) {
	for _, separator := range []string{"", "/", "1/", "@", " ", "'", ",", "#", " #", "?", "a://", "1,", "1 ", "1'", "//a ", "//"} {
		f.Add(separator, separator)
	}
	f.Fuzz(func(t *testing.T, before, after string) {
		addressesIn(before, after)

		// A line ends a URL, and so does the next one.
		password := before + "hunter.net:1" + after
		if strings.Contains(password, "\n") || strings.Contains(password, "://") {
			return
		}
		url := "postgres://api:" + password + "@db:5432/shop"
		assert.Equal(t, []string{"db 5432"}, marked("URL", url))
		assert.NotContains(t, fmt.Sprint(addressesIn("a.yml", "a: b\nurl: "+url)), "hunter")
	})
}
