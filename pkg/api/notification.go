package api

// Operations on the caller's notifications. See how-to/notifications.md.
var (
	// GetNotifications returns the caller's preferences, devices and email address.
	GetNotifications = ofAccount[Empty]("GET /api/notifications", 0)
	// SetPreferences changes the fields and channels that the body names.
	SetPreferences = ofAccount[PreferencesChange]("POST /api/notifications/preferences", 128<<10)
	// AddDevice registers a Web Push subscription that was created for the account's push key.
	AddDevice = ofAccount[PushSubscription]("POST /api/notifications/devices", 4<<10)
	// RemoveDevice stops push notifications to a device.
	RemoveDevice = ofAccount[DeviceRef]("DELETE /api/notifications/devices/{id}", 0)
	// SetEmail asks for digests at an address. Unless the address is already verified, the relay mails it a code.
	SetEmail = ofAccount[EmailRequest]("PUT /api/notifications/email", 1<<10)
	// VerifyEmail confirms the pending address. A code allows five attempts within an hour.
	VerifyEmail = ofAccount[EmailVerification]("POST /api/notifications/email/verify", 1<<10)
	// RemoveEmail deletes the verified and pending addresses.
	RemoveEmail = ofAccount[Empty]("DELETE /api/notifications/email", 0)
	// ReportActivity holds back push and email for 90 seconds, or stops doing so.
	ReportActivity = define[Activity, Empty](Route{
		Pattern: "POST /api/notifications/activity", Service: Workflow, Caller: Member, MaxBody: 1 << 10,
	})

	// ConfirmUnsubscribe returns the form that unsubscribes. It changes nothing, because mail scanners
	// follow links.
	ConfirmUnsubscribe = defineRaw[Empty, Stream](Route{
		Pattern: "GET /unsubscribe/{token}", Service: Workflow, Caller: SecretHolder, Produces: "text/html",
	})
	// Unsubscribe stops email. It serves ConfirmUnsubscribe's form and a mail client's one-click
	// request (RFC 8058).
	Unsubscribe = defineRaw[Empty, Stream](Route{
		Pattern: "POST /unsubscribe/{token}", Service: Workflow, Caller: SecretHolder, Produces: "text/html",
	})
)

func ofAccount[In any](pattern string, maxBody int) Operation[In, NotificationAccount] {
	return define[In, NotificationAccount](Route{Pattern: pattern, Service: Workflow, Caller: Member, MaxBody: maxBody})
}

// Limits of requests.
const (
	// MaxDevices is the maximum number of devices per user and community.
	MaxDevices = 20
	// MaxDeviceName is the maximum length of a device's name, in characters.
	MaxDeviceName = 80
	// MaxEndpointSize is the maximum length of Subscription.Endpoint, in bytes.
	MaxEndpointSize = 2048
)

// NotificationAccount is a user's notification state in one community.
type NotificationAccount struct {
	// HideText repeats the community's setting hide_notification_text.
	HideText    bool        `json:"hide_text"`
	Preferences Preferences `json:"preferences"`
	// Devices is ordered by age, oldest first.
	Devices []Device `json:"devices"`
	Email   Email    `json:"email"`
	// PushKey is the community's VAPID public key (RFC 8292): an uncompressed P-256 point in base64url.
	PushKey string `json:"push_key"`
}

// Device is a registered push subscription, without its secrets.
type Device struct {
	// ID is the first 16 bytes of the endpoint's SHA-256, in hex.
	ID   string `json:"id"`
	Name string `json:"name"`
	// CreatedAt is in Unix seconds.
	CreatedAt int64 `json:"created_at"`
	// Failing is set if the push service did not accept the latest notification.
	Failing bool `json:"failing"`
}

// DeviceRef selects a device.
type DeviceRef struct {
	ID string `json:"-" path:"id"`
}

// PushSubscription registers a device. Endpoint and Keys match the fields of the Push API's
// PushSubscription.
type PushSubscription struct {
	Name     string `json:"name"`
	Endpoint string `json:"endpoint"`
	Keys     Keys   `json:"keys"`
}

// Keys holds a subscription's encryption keys (RFC 8291), in base64url without padding.
type Keys struct {
	// P256dh is an uncompressed P-256 point.
	P256dh string `json:"p256dh"`
	// Auth is 16 bytes long.
	Auth string `json:"auth"`
}

// Email is the state of a user's email notifications.
type Email struct {
	// Available is set if the operator has configured an SMTP server.
	Available bool `json:"available"`
	// Address is the verified address, or empty.
	Address string `json:"address"`
	// Subscribed is set if Address receives digests.
	Subscribed bool `json:"subscribed"`
	// Pending is an address that waits for its code, or empty.
	Pending string `json:"pending"`
	// Suggested is the address that the sign-in provider has verified, or empty. It needs no code.
	Suggested string `json:"suggested"`
}

// EmailRequest asks for digests at an address. Unless the address is already verified, the relay
// sends it a code.
type EmailRequest struct {
	Address string `json:"address"`
}

// EmailVerification proves control of Email.Pending.
type EmailVerification struct {
	Code string `json:"code"`
}

// Activity reports whether the user is using the app. An app that is in use must repeat the report
// every minute, and alert the user itself.
type Activity struct {
	Active bool `json:"active"`
}

// Push is the plaintext of a push message.
type Push struct {
	// Tag is the event ID of the message or reminder. A device that gets it twice must show it once.
	Tag string `json:"tag"`
	// Group is the same for the messages of one channel or thread, which share a notification, or "reminders".
	Group string `json:"group"`
	// Call is set if the message starts a huddle in a conversation.
	Call  bool   `json:"call,omitempty"`
	Title string `json:"title"`
	Body  string `json:"body"`
	// Timestamp is when the relay accepted the message, in Unix milliseconds.
	Timestamp int64 `json:"timestamp"`
}
