package charset_test

import (
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/apiary-relay/apiary/pkg/text/charset"
)

func TestDecode_ReturnsTheTextOrNothing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ data, contentType, text, name string }{
		{"Größe \uFFFD", "text/plain; charset=latin1", "Größe \uFFFD", ""},
		{"Gr\xf6\xdfe", "", "Größe", "windows-1252"},
		{"5 \x80", "application/json; charset=utf-8", "5 €", "windows-1252"},
		{"-caf\xe9\n+café\n", "", "-café\n+café\n", "windows-1252"},
		{"Größe \xc3", "", "Größe ⟨0xC3⟩", "utf-8"},
		{"\xe4\xe0", "text/plain; charset=CP1251", "да", "windows-1251"},
		{"\xff\xfea\x00\xf6\x00", "", "aö", "utf-16le"},
		{"\xfe\xff\x00a", "", "a", "utf-16be"},
		{"a\x00", "text/plain; charset=utf-16", "a", "utf-16le"},
		{"\xff\xfe\x00\x00a\x00\x00\x00", "", "a", "utf-32le"},
		{"\xff\xfea\x00\x00\xd8", "", "", ""},
		{"\x89PNG\x00", "", "", ""},
		{"a\x81", "", "", ""},
	} {
		text, name, ok := charset.Decode([]byte(tt.data), tt.contentType)
		require.Equal(t, []any{tt.text, tt.name, tt.text != ""}, []any{text, name, ok}, "%q", tt.data)
	}
}

func TestDecode_DetectsTheEncodingOfComments(t *testing.T) {
	t.Parallel()
	for label, comment := range map[string]string{
		"shift_jis":    "この関数は、注文の合計を計算して返します。",
		"euc-kr":       "이 함수는 주문의 합계를 계산하고 그 결과를 반환합니다.",
		"gb18030":      "这个函数计算订单的总金额，并且在出现问题的时候返回一个错误。",
		"windows-1251": "Эта функция считает стоимость заказа и возвращает ошибку, если товара нет на складе.",
		"windows-1252": "Calcule le coût de la commande, après la réduction.",
	} {
		want := "#include <stdio.h>\n// " + comment + "\nint total(void);\n"
		enc, err := htmlindex.Get(label)
		require.NoError(t, err)
		data, err := enc.NewEncoder().Bytes([]byte(want))
		require.NoError(t, err)
		require.Equal(t, want, charset.Text(data, ""), label)
	}
}

func TestText_EscapesWhatItCannotDecode(t *testing.T) {
	t.Parallel()
	require.Equal(t, "é⟨0x81⟩⟨0x8D⟩", charset.Text([]byte("é\x81\x8d"), ""))
}

func FuzzText(f *testing.F) {
	f.Add([]byte("\x82\xb1\x82\xcc\x1b$B<a>"), "")
	f.Add([]byte("\xff\xfea\x00"), "text/plain; charset=gbk")
	f.Fuzz(func(t *testing.T, data []byte, contentType string) {
		require.True(t, utf8.ValidString(charset.Text(data, contentType)))
	})
}
