# A restore from a bucket, with the files in another.
evaluation: {enabled: true}
media: {s3: {bucket: files, existingSecret: media-keys}}
backup: {enabled: true, recipients: [age1example], s3: {bucket: archives}}
restore: {archive: all_communities-20260101T031700Z.tar.zst.age}
