# wants: media.s3.bucket is required
media: {replicas: 2}
