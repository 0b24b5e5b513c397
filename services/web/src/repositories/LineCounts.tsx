/** The numbers of lines that a patch adds and removes. */
export function LineCounts({ patch }: { patch: string }) {
  const count = (sign: string) => patch.split(`\n${sign}`).length - 1;
  return (
    <>
      <small data-tone="good">+{count("+")}</small>
      <small data-tone="bad">−{count("-")}</small>
    </>
  );
}
