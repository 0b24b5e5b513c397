// APIARY_TEST_RELAYS is a comma-separated list of gateway URLs. Tests publish to the first and subscribe
// on the last, so that live events cross the cluster.
const urls = (process.env.APIARY_TEST_RELAYS ?? '').split(',').filter(Boolean)
if (urls.length === 0) throw new Error('APIARY_TEST_RELAYS is empty: run `make test-all ONLY=interop`')
export const writeURL = urls[0]
export const readURL = urls[urls.length - 1]
