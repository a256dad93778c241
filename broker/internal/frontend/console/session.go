package console

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// cookie is the name of the cookie. It has the broker's ID, as browsers send a cookie to all ports of a machine. A page
// without TLS cannot replace a Secure cookie, so its cookie has another name.
func (c *Console) cookie(secure bool) string {
	if secure {
		return fmt.Sprintf("flotilla-%d", c.opts.ID)
	}
	return fmt.Sprintf("flotilla-%d-plaintext", c.opts.ID)
}

// tokens returns the values of a request's cookies. A connection with TLS ignores the cookie of a login without.
func (c *Console) tokens(r *http.Request) (tokens []string) {
	cookies := r.CookiesNamed(c.cookie(true))
	if !server.OverTLS(server.ConnOf(r)) {
		cookies = append(cookies, r.CookiesNamed(c.cookie(false))...)
	}
	for _, cookie := range cookies {
		tokens = append(tokens, cookie.Value)
	}
	return tokens
}

// token returns the request's first token that has a session, or nothing.
func (c *Console) token(r *http.Request) string {
	for _, token := range c.tokens(r) {
		if !c.sessions.over(token) {
			return token
		}
	}
	return ""
}

// setToken answers a form. The cookie is Secure if the browser uses TLS, even if a load balancer has ended that.
func (c *Console) setToken(w http.ResponseWriter, r *http.Request, token string, seconds int) {
	secure := server.OverTLS(server.ConnOf(r)) || strings.HasPrefix(r.Header.Get("Origin"), "https://")
	http.SetCookie(w, &http.Cookie{Name: c.cookie(secure), Value: token, Path: "/", MaxAge: seconds, HttpOnly: true,
		Secure: secure, SameSite: http.SameSiteStrictMode})
}

func (c *Console) askToLogIn(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet || r.Header.Get(partHeader) != "" {
		http.Error(w, "log in first", http.StatusUnauthorized)
		return
	}
	http.Redirect(w, r, "/login?"+url.Values{"next": {r.URL.RequestURI()}}.Encode(), http.StatusSeeOther)
}

// loginForm is what the page for logins shows.
type loginForm struct{ Next, Name, Error string }

func (c *Console) loginPage(w http.ResponseWriter, r *http.Request) {
	c.showLogin(w, r, http.StatusOK, loginForm{Next: ownPage(r.FormValue("next"))})
}

func (c *Console) showLogin(w http.ResponseWriter, r *http.Request, status int, form loginForm) {
	send(w, r, status, execute("login", form), "")
}

// ownPage returns next if it is a page of the console, and the first page otherwise. So no link can make a login lead
// to another site.
func ownPage(next string) string {
	if !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") || strings.ContainsAny(next, "\\\r\n\t") {
		return "/"
	}
	return next
}

func (c *Console) login(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, 64<<10)
	form := loginForm{Next: ownPage(r.PostFormValue("next")), Name: r.PostFormValue("name")}
	who, err := c.opts.Logins.Password(api.WithListener(r.Context(), Listener), hostOf(r), form.Name,
		r.PostFormValue("password"))
	if err != nil {
		form.Error = err.Error()
		c.showLogin(w, r, http.StatusUnauthorized, form)
		return
	}
	c.setToken(w, r, c.sessions.begin(who), int(sessionLasts.Seconds()))
	http.Redirect(w, r, form.Next, http.StatusSeeOther)
}

func (c *Console) logout(w http.ResponseWriter, r *http.Request) {
	for _, token := range c.tokens(r) {
		c.sessions.end(token)
	}
	c.setToken(w, r, "", -1)
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}
