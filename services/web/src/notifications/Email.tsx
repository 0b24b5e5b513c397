import { Group, Text, TextInput } from "@mantine/core";
import { type Account, callAccount } from "../state/notifications";
import { ActionButton, Form } from "../ui/actions";

const setAddress = (address: string) => callAccount("PUT /api/notifications/email", { body: { address } });
const removeAddress = () => callAccount("DELETE /api/notifications/email");

export function Email({ email: { address, subscribed, pending, suggested } }: Pick<Account, "email">) {
  if (pending) {
    return (
      <Form
        submit="Verify address"
        button={{ mr: "auto" }}
        onSubmit={(field) =>
          callAccount("POST /api/notifications/email/verify", { body: { code: field("code") } })
        }
      >
        <Group justify="space-between" wrap="nowrap">
          A code is on its way to {pending}.
          <ActionButton flex="none" action={() => (address ? setAddress(address) : removeAddress())}>
            Cancel
          </ActionButton>
        </Group>
        <TextInput name="code" label="Code" inputMode="numeric" autoComplete="one-time-code" required />
      </Form>
    );
  }
  if (address) {
    return (
      <>
        <Text>
          {subscribed
            ? `Messages that stay unread for 15 minutes are sent to ${address}.`
            : `You have unsubscribed ${address}.`}
        </Text>
        <Group gap="xs">
          {!subscribed && <ActionButton action={() => setAddress(address)}>Subscribe again</ActionButton>}
          <ActionButton action={removeAddress}>Remove address</ActionButton>
        </Group>
      </>
    );
  }
  return (
    <Form
      submit="Use this address"
      button={{ mr: "auto" }}
      onSubmit={(field) => setAddress(field("address"))}
    >
      <TextInput
        name="address"
        type="email"
        label="Email address"
        description="You get one email for the messages that stay unread for 15 minutes."
        defaultValue={suggested}
        required
      />
    </Form>
  );
}
